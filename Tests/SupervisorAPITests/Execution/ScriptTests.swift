import Glibc
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import Execution

/// A job runs as it was written, and affects nothing else.
@Suite(.timeLimit(.minutes(5))) struct ScriptTests {
  @Test func `shell honours a shebang`() async throws {
    let branch = "\nif [[ -d / ]]; then echo yes; else echo no; fi"
    let scripts = [
      "#!/bin/bash" + branch, "#! /usr/bin/env bash " + branch, "#!/bin/bash -e -u" + branch,
      "#!/usr/bin/env -S A='y es' bash\necho ${A/ /}", "#!/usr/bin/env python3\r\nprint('yes')", "#!\necho yes",
    ]
    try await TestNode.run { node async throws in
      for (index, script) in scripts.enumerated() {
        #expect(try await node.run(job("j\(index)", script)) == ["success": "yes\n"], "\(script)")
      }
      #expect(try await node.run(job("e", "#!/bin/sh -e\nfalse\necho no")) == ["error": "exit status 1"])
    }
  }

  @Test func `a missing interpreter falls back to sh with a warning`() async throws {
    try await TestNode.run { node async throws in
      for (line, name) in [("/no/$(id)", "/no/$(id)"), ("/usr/bin/env nosuch", "nosuch")] {
        let error = try await node.run(job(name, "#!\(line)\nexit 3"))["error"]?.stringValue
        #expect(error == "exit status 3: warning: interpreter \(name) not found; running the script with /bin/sh")
      }
    }
  }

  @Test func `a child of a Python job imports modules beside its script`() async throws {
    let payload = """
      import os, subprocess
      os.mkdir("t")
      open("t/h.py", "w").write("text = 'found'")
      open("t/main.py", "w").write("import h; print(h.text)")
      subprocess.run(["python3", "t/main.py"], check=True)
      os.chdir("t")
      open("colorsys.py", "w").write("print('shadowed')")
      import colorsys, h
      print([name for name in os.environ if name.startswith("PYTHON")])
      """
    try await TestNode.run { node async throws in
      #expect(try await node.run(job("j", payload, executor: "python")) == ["success": "found\n[]\n"])
    }
  }

  @Test func `a Python job is unbuffered, and sees nothing of its loader`() async throws {
    let payload = "print([n for n in dir() if n[0] != '_'])\nimport os, sys\nprint(sys.argv == [__file__])\nos._exit(0)"
    try await TestNode.run { node async throws in
      #expect(try await node.run(job("j", payload, executor: "python")) == ["success": "[]\nTrue\n"])
      let error = try await node.run(job("e", "1 / 0", executor: "python"))["error"]?.stringValue
      #expect(error?.contains("<string>") == false)
    }
  }

  @Test func `a renamed workspace is removed, but not while its job runs`() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.runners = [runner("r", queue: "q", concurrency: 2)]
    let rename = #"mv "$PWD" "$PWD-x"; printf %s "$PWD-x"; "#
    let wait = "touch mine \(directory.path)/ready; until [ -e \(directory.path)/go ]; do sleep 0.02; done; cat mine"
    try await TestNode.run(options) { node async throws in
      async let slow = node.run(job("slow", rename + wait))
      #expect(await eventually { directory.text("ready") != nil })
      let quick = try await node.run(job("quick", rename))
      _ = try await node.run(job("release", "touch \(directory.path)/go"))
      for result in [quick, try await slow] {
        let path = try #require(result["success"]?.stringValue)
        #expect(await eventually { access(path, F_OK) != 0 })
      }
    }
  }

  @Test func `children inherited from an entrypoint outlive jobs and their launchers`() async throws {
    let directory = TemporaryDirectory()
    let note = "echo $! >>\(directory.path)/pids"
    let script = directory.write("sleep 300 & \(note); setsid sleep 300 & \(note); exec \"$@\"", to: "entry")
    try await NodeProcess.run(by: "sh \(script)") { node in
      let pids = (directory.text("pids") ?? "").split(separator: "\n").compactMap { Int32($0) }
      defer { for pid in pids { kill(pid, SIGKILL) } }
      let payload = "setsid sleep 300 & echo $! >\(node.directory.path)/orphan; kill -9 $PPID; sleep 300"
      #expect(try await node.run(job("j", payload))["error"] != nil)
      let orphan = try await node.pids(in: "orphan", count: 1)[0]
      #expect(await eventually { !exists(orphan) })
      #expect(pids.map { ProcessTable.entry($0)?.isZombie } == [false, false])
    }
  }
}

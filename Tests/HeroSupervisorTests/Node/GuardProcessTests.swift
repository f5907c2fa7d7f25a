import EventLoop
import Glibc
import Supervisor
import TestKit
import Testing

@testable import Execution

@Suite(.timeLimit(.minutes(5)))
struct GuardProcessTests {
  enum Trigger: CaseIterable { case endOfInput, deadline }

  @Test(arguments: Trigger.allCases)
  func `kills the processes of its own instance, and no others`(by trigger: Trigger) async throws {
    try await withLoop { loop in
      let instance = "test-\(UInt64.random(in: 0 ... .max))"
      func sleeper(of instance: String) throws -> ChildProcess {
        try .spawn(
          .init(executable: "/bin/sleep", arguments: ["600"], environment: ["HERO_INSTANCE=\(instance)"]), on: loop)
      }
      let (own, foreign) = (try sleeper(of: instance), try sleeper(of: "\(instance)0"))
      let guardian = try node(#""$@"; exit"#, guarding: instance, on: loop)
      // A reused process ID: the node reported it as a launcher, but it is none any more.
      guardian.stdin?.write(Array("+\(foreign.pid)\n".utf8))
      switch trigger {
      case .endOfInput: guardian.stdin?.close()
      // The second deadline replaces the first, which is an hour away.
      case .deadline: guardian.stdin?.write(Array("=\(GuardProcess.nowMilliseconds + 3_600_000)\n=1\n".utf8))
      }
      #expect(await own.exit().signal == SIGKILL)
      guardian.stdin?.close()
      #expect(await guardian.exit() == ExitStatus(code: 0, signal: 0))
      foreign.kill(SIGTERM)
      #expect(await foreign.exit().signal == SIGTERM)
      for child in [own, foreign, guardian] { child.close() }
    }
  }

  @Test func `ends a launcher that a stalled node has not reported yet`() async throws {
    let directory = TemporaryDirectory()
    // Its environment does not name the instance, like that of a job that has cleared its own.
    let launcher = directory.write(
      """
      #!/bin/sh
      trap 'echo quit >\(directory.path)/state; exit' QUIT
      echo ready >\(directory.path)/state
      while :; do sleep 0.05; done
      """, to: Launcher.fileName, mode: 0o700)
    try await withLoop { loop in
      // A background command's standard input is /dev/null unless it is redirected.
      let shell = try node(#"exec 3<&0; "$@" <&3 & \#(launcher); wait"#, guarding: "none", on: loop)
      #expect(await eventually { directory.text("state") == "ready\n" })
      shell.stdin?.write(Array("=1\n".utf8))
      #expect(await eventually { directory.text("state") == "quit\n" })
      shell.stdin?.close()
      shell.killGroup(SIGKILL)
      _ = await shell.exit()
      shell.close()
    }
  }

  /// Starts a shell in the role of the node, whose `"$@"` is the guard's command. As a child of this process, the guard
  /// would end the launchers of other tests.
  private func node(_ script: String, guarding instance: String, on loop: EventLoop) throws -> ChildProcess {
    let arguments = ["-c", script, "sh", CommandLineTool.path, GuardProcess.argument, instance]
    return try .spawn(.init(executable: "/bin/sh", arguments: arguments, stdin: .pipe, newSession: true), on: loop)
  }
}

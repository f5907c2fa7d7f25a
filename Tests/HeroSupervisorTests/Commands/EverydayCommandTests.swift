import Glibc
import JSONRPC
import Terminal
import TestKit
import Testing

/// Commands as people type them into a shell, against a real node.
@Suite("Everyday commands", .timeLimit(.minutes(5)))
struct EverydayCommandTests {
  /// Runs a script in which `hero` is the program, and returns its standard output and error.
  private func shell(_ script: String, _ environment: [String: String] = [:]) async throws -> String {
    let variables = ["P": CommandLineTool.path, "PATH": String(cString: getenv("PATH"))].merging(environment) { $1 }
    let prelude = #"exec 2>&1; hero() { "$P" "$@"; }; "#
    return try await CommandLineTool.run("-c", prelude + script, program: "/bin/sh", environment: variables).output
  }

  /// Runs a script against a new node with the runner `r`.
  private func withNode(_ script: String, settings: [String: String] = [:]) async throws -> String {
    let node = try CommandLineTool(["node", "--api", "127.0.0.1:0", "--config", "c.json"], environment: settings)
    node.write(#"{"runners": [{"name": "r"}]}"#, to: "c.json")
    try node.start()
    let output = try await shell(script, ["API": try await node.endpoint(), "HERO_DATA_DIR": node.directoryPath])
    node.terminate()
    _ = await node.outcome()
    return output
  }

  @Test func `a worker with a higher output cap than its node loses no result`() async throws {
    let output = try await withNode(
      #"""
      hero runner set r --workers remote >/dev/null 2>&1
      "$P" worker --runner r 2>/dev/null &
      seq 5000 >all; hero job run -r r --id j 'seq 5000; echo >&2' >got 2>/dev/null && cmp all got && echo whole
      hero job logs j 2>/dev/null | head -c 9999 | cmp -n 9999 - all && echo head
      hero job logs j >/dev/null 2>&1; echo $?
      hero job run -r r --json 'printf "a\377b"' | grep -o Yf9i
      kill $!; wait
      """#, settings: ["HERO_JOBS_MAX_OUTPUT_BYTES": "5000"])
    #expect(output == "whole\nhead\n1\nYf9i\n")
  }

  @Test func `truncated output fails the command and has no marker in it`() async throws {
    let output = try await withNode(
      #"""
      seq 400000 >all; { head -c 983040 all; tail -c 65536 all; } >kept
      hero job run -r r --id j 'seq 400000' >got 2>why; status=$?
      # A reader that keeps up receives more than the node keeps.
      if cmp -s all got; then [ $status = 0 ]; else [ $status = 1 ] && grep -q truncated why; fi; echo $?
      grep '[^0-9]' got
      for command in result logs; do hero job $command j >got 2>why; echo $?; cmp got kept; head -n 1 why; done
      hero job result j --json >got 2>why; echo $?; grep -o '"truncated": true\|output cut' got
      hero job logs j --tail 1; echo $?
      hero job logs j --tail 50000 >got 2>why; echo $?
      """#)
    let failure = "1\nhero-supervisor: the output of job j is truncated: 1640319 bytes were dropped\n"
    let result = "1\nhero-supervisor: job j completed, but its output is truncated: 1640319 bytes were dropped\n"
    #expect(output == "0\n\(result)\(failure)1\n\"truncated\": true\n400000\n0\n1\n")
  }

  @Test func `output that looks like the marker is complete`() async throws {
    let text = "a\n[output cut: 5 bytes beyond max_output_bytes (9) were dropped]\nb\n"
    #expect(try await withNode("hero job run -r r \"printf '\(text)'\"; echo $?") == text + "0\n")
  }

  @Test func `standard error streams and is printed once`() async throws {
    let output = try await withNode(
      #"""
      hero job run -r r 'echo careful >&2' >/dev/null
      hero job run -r r -t 60 "echo live >&2; until [ -s $PWD/seen ]; do sleep 0.05; done" 2>seen; cat seen
      hero job run -r r --id j 'printf "a: oops" >&2; exit 3'
      """#)
    #expect(output == "careful\nlive\na: oops\nhero-supervisor: job j failed: exit status 3\n")
  }

  @Test func `a worker's result follows its streamed log`() async throws {
    let output = try await withNode(
      #"""
      hero runner register w --workers remote >/dev/null
      hero job run -r w x >seen &
      lease=$(hero rpc work.fetch '{"runner": "w", "worker": "a", "executors": ["shell"], "wait_seconds": 60}' |
        grep '"lease":')
      hero rpc work.output "{$lease \"number\": 0, \"stdout\": \"working; \"}" >/dev/null || exit
      until [ -s seen ]; do sleep 0.05; done
      hero rpc work.finish "{$lease \"success\": \"42\"}" >/dev/null
      wait; cat seen
      """#)
    #expect(output == "working; 42")
  }

  @Test func `only an ignored file on standard input is refused`() async throws {
    let output = try await withNode(
      #"""
      printf 'true\ntrue\n' >data
      "$P" job run -r r cat <data; echo $?
      hero job run -r r - <data
      hero job run -r r --file /dev/stdin <data
      while read -r line; do hero job run -r r "$line"; done <data
      """#)
    let refusal = "hero-supervisor: standard input is not passed to the job, so nothing was submitted\n"
    #expect(output == refusal + "  pass it with --stdin -, or discard it with </dev/null\n2\n")
  }

  @Test func `scripts saved on Windows run, and data stays exact`() async throws {
    let output = try await withNode(
      #"""
      printf '\357\273\277a=1\r\necho "[$a]"\r\n' >script
      hero job run -r r --file script
      iconv -f UTF-8 -t UTF-16LE script | hero job run -r r -
      printf '\357\273\277print(2)\r\n' | hero job run -r r -e python -
      hero job run -r r -e echo --file script | cmp - script
      printf 'cat <<E\nGET\r\nE\n' | hero job run -r r - 2>errors
      grep -c 'line 2 has a carriage return' errors
      """#)
    #expect(output == "[1]\n[1]\n2\nGET\r\n1\n")
  }

  @Test func `lists and logs leave nothing out without notice`() async throws {
    let output = try await withNode(
      #"""
      for n in $(seq 50); do
        printf '{"id": "%s", "runner": "r", "executor": "echo", "payload": "", "caller_id": "c", "context_id": "c", ' $n
        echo '"timeout": 0, "env_vars": {}, "created_at": "", "updated_at": ""}'
      done >jobs
      hero rpc jobs.submit "{\"jobs\": [$(paste -sd, jobs)]}" >/dev/null
      hero job run -r r --id j 'seq 20' >/dev/null
      hero job list -q | wc -l
      hero job list -q --all | wc -l
      hero job list --context cli --json | grep -c '"payload"\|"env_vars"\|"result"'
      hero job list --context cli --json --summary | grep -c '"payload"'
      hero job logs j --follow | wc -l
      hero runner pause r; hero runner list; hero runner status | grep -c paused
      """#)
    let notice = "showing the newest 50 jobs; use --all or --limit for more\n"
    #expect(output == "\(notice)50\n51\n3\n0\n20\npaused r\nNAME  STATE\nr     paused\n1\n")
  }

  @Test func `a job that exceeds the response limit is shown`() async throws {
    let output = try await withNode(
      #"""
      hero job run -r r --id j 'seq 300000' | wc -l
      hero job show j | grep '^status\|^logs' | tr -s ' '
      """#, settings: ["HERO_JOBS_MAX_OUTPUT_BYTES": "4000000", "HERO_API_MAX_RESPONSE_BYTES": "1048576"])
    #expect(output == "300000\nstatus completed\nlogs hero-supervisor job logs j\n")
  }

  @Test func `a command with a relative time can be repeated`() async throws {
    let output = try await withNode(
      #"""
      submit() { hero job submit -r r --id a --unique u --start-before +1d "$@" 2>/dev/null; echo $?; }
      submit --run-at +1h true; hero job show a --json | grep _at >before
      submit --run-at +1h true; hero job show a --json | grep _at | cmp - before
      submit --run-at +2h true
      submit --run-at +1h false
      for n in 1 2; do hero job run -r r --id b --run-at now "echo ran | tee -a $PWD/runs" 2>/dev/null; done; wc -l <runs
      """#)
    #expect(output == "a\n0\na\n0\n4\n4\nran\nran\n1\n")
  }

  @Test func `several jobs are retried and stopped in the order of their dependencies`() async throws {
    let output = try await withNode(
      #"""
      hero job submit -r r --id b --after a true >/dev/null
      hero job submit -r r --id a "test -e $PWD/fixed" >/dev/null
      hero job submit -r r --id c --after b true >/dev/null
      hero job wait c; touch fixed
      hero job retry -r r --all; hero job wait c
      hero job submit -r r --id x 'sleep 600' >/dev/null
      hero job submit -r r --id y --after x --on-failure run true >/dev/null
      hero job stop x y
      """#)
    let retried = "c  failed\nqueued a\nqueued b\nqueued c\nqueued 3 jobs\nc  completed\n"
    let notice = "note: \"a\" does not exist yet; waiting for a job with that id\n"
    #expect(output == notice + retried + "stopped y\nstopped x\nstopped 2 jobs\n")
  }

  @Test func `flags take values as people write them`() async throws {
    let output = try await withNode(
      #"""
      TZ=Europe/Berlin hero job create -r r --id j --run-at '2090-01-05 09:00' --start-before '2090-01-06 09:00 +0100' \
        --timeout '1h 30m' --backoff 5min --limit k:10/m --priority -5 --retry-on 'failed, 3' true
      hero job show j --json
      """#)
    let start = "--run-at: local time 2090-01-05 09:00 is 2090-01-05T08:00:00.000Z\nj\n"
    try #require(output.hasPrefix(start))
    let job = try JSON.parse(String(output.dropFirst(start.count)))
    #expect(job["run_at"] == "2090-01-05T08:00:00.000Z" && job["start_before"] == "2090-01-06T08:00:00.000Z")
    let numbers = [job["timeout"], job["backoff"]?["seconds"], job["limit"]?["rate"]?["seconds"], job["priority"]]
    #expect(numbers.map { $0?.doubleValue } == [5400, 300, 60, -5])
    #expect(job["retry_on"] == ["failed", 3])
  }

  @Test func `a rejected value is reported once, by its flag`() async throws {
    let output = try await withNode(
      #"""
      hero job submit -r r --priority 500 true
      hero job submit -r r --unique u --unique-for 900d true
      hero runner set r --lease 0
      hero key create k --scope root
      """#)
    let flags = output.split(separator: "\n").map { String($0.split(separator: " ")[1]) }
    #expect(flags == ["--priority:", "--unique-for:", "--lease:", "--scope:"], "\(output)")
    #expect(!output.contains("params"))
  }

  @Test func `a key is read without comments, byte order mark and spaces`() async throws {
    let output = try await withNode(
      #"""
      umask 077; key=$(cat "$HERO_DATA_DIR/admin.secret"); export HERO_ENDPOINTS=$API
      printf '\357\273\277# production admin key\r\n %s \r\n' "$key" >key
      hero job run -r r --secret-file key 'echo file'
      HERO_SECRET=$(printf '\357\273\277%s ' "$key") "$P" job run -r r 'echo variable'
      echo '# production admin key' >key; hero runner list --secret-file key 2>/dev/null; echo $?
      """#)
    #expect(output == "file\nvariable\n2\n")
  }

  @Test func `version reports the formats that a node writes`() async throws {
    let output = try await withNode(
      #"""
      hero runner pause r >/dev/null
      python3 -c 'import sqlite3, sys; print(*sqlite3.connect(sys.argv[1]).execute("PRAGMA user_version").fetchone())' \
        "$HERO_DATA_DIR/jobs.db"
      head -n 1 "$HERO_DATA_DIR/records" | cut -d ' ' -f 3
      hero version --json
      """#)
    let parts = try output.split(separator: "\n", maxSplits: 2).map { try JSON.parse(String($0)) }
    try #require(parts.count == 3)
    #expect(parts[2]["version"] == .string(Program.version))
    #expect(parts[2]["sqlite_schema"] == parts[0] && parts[2]["records_format"] == parts[1])
  }

  @Test func `arguments survive a preloaded library that sets a variable`() async throws {
    let output = try await withNode(
      #"""
      printf '#include <stdlib.h>\n__attribute__((constructor)) void f(void) { setenv("NEW", "1", 1); }\n' >l.c
      $(command -v clang || command -v cc) -shared -fPIC l.c -o l.so
      export LD_PRELOAD=$PWD/l.so
      hero job run -r r 'echo "a  b"' --context ''
      hero job run 2>/dev/null; echo $?
      """#)
    #expect(output == "a  b\n2\n")
  }

  @Test func `a certificate is recorded only if its directory can be created`() async throws {
    let output = try await shell(
      #"""
      hero cluster certs init --out pki/ca >/dev/null
      hero cluster certs issue n1 --authority pki/ca --out nodes/n1 >/dev/null; ls nodes/n1
      touch file; hero cluster certs issue n2 --authority pki/ca --out file 2>/dev/null; echo $?
      wc -l <pki/ca/issued
      """#)
    #expect(output == "n1.key\nn1.pem\n1\n1\n")
  }

  @Test(.enabled(if: geteuid() == 0, "needs namespaces"))
  func `a certificate for another name is reported although the next address refuses`() async throws {
    let output = try await shell(
      #"""
      hero cluster certs init --out . >/dev/null; hero cluster certs issue n --authority . --dns other >/dev/null
      echo '{"api": {"tls": {"certificate": "n.pem", "key": "n.key"}}}' >c.json
      printf '127.0.0.1 localhost\n127.0.0.2 localhost\n' >hosts
      unshare --mount --net sh -c '
        mount --bind hosts /etc/hosts && PATH=$PATH:/usr/sbin ip link set lo up || exit
        "$P" node --config c.json --api 127.0.0.1:9443 2>log &
        until grep -qs api=https log || ! kill -0 $!; do sleep 0.05; done
        "$P" runner list --endpoint https://localhost:9443 --ca-file ca.pem
        kill $!; wait'
      """#)
    #expect(output.contains("DNS:other") && !output.contains("connection refused"), "\(output)")
  }
}

import EventLoop
import Glibc
import JobFixtures
import TestKit
import Testing

@testable import Execution
@testable import JobModel

/// One launcher runs several jobs in turn, and none of them can tell.
@Suite(.timeLimit(.minutes(5)))
struct LauncherPoolTests {
  /// Prints what a process inherits from its parent.
  private static let inheritance = """
    grep -E '^(Umask|Uid|Gid|Groups|Sig(Pnd|Blk|Ign)|ShdPnd|Cap|NoNewPrivs|Seccomp)' /proc/self/status
    cat /proc/self/limits /proc/self/oom_score_adj; nice; ls /proc/self/fd; readlink /proc/self/ns/* /proc/self/fd/0
    env; pwd; [ $(cut -d' ' -f6 /proc/$$/stat) = $$ ] && echo leader
    """

  private func isGone(_ pid: Int32) async -> Bool { await eventually { ProcessTable.entry(pid) == nil } }

  @Test func `a job inherits nothing from the jobs before it`() async throws {
    try await LaunchFixture.withPool { fixture in
      var single = fixture
      single.pool = nil
      let expected = try await single.run(Self.inheritance)
      try #require(expected.stdout.hasSuffix("leader\n"), "\(expected)")
      var predecessors: [(inout LaunchOrder) throws -> Void] = [
        { _ in },
        { $0.limits = ResourceLimits(cpuSeconds: 50, openFiles: 40) },
        { $0.forbidsNewPrivileges = true },
        { ($0.wrapper, $0.wrapperEnvironment) = (["/usr/bin/env", fixture.launcher.path], ["WRAPPER=1"]) },
      ]
      if LaunchFixture.isRoot { predecessors.append { $0.identity = LaunchFixture.nobody } }
      if LaunchFixture.canSandbox { predecessors.append { try LaunchFixture.sandbox(&$0) } }
      let launcher = try await fixture.run("true").launcher
      for adjust in predecessors {
        let earlier = try await fixture.run(
          "umask 777; cd /; cat", environment: ["PATH=/usr/bin:/bin", "SECRET=1"], input: [0x78], order: adjust)
        #expect(earlier.stdout == "x" && earlier.launcher == launcher, "\(earlier)")
        let later = try await fixture.run(Self.inheritance)
        #expect(later.stdout == expected.stdout && later.launcher == launcher, "\(later)")
      }
    }
  }

  @Test func `a launcher does not keep its job's OOM score`() async throws {
    try await LaunchFixture.withPool { fixture in
      let launcher = try await fixture.run("true").launcher
      let own = KernelFiles.lines("/proc/self/oom_score_adj")
      #expect(own.count == 1 && KernelFiles.lines("/proc/\(launcher)/oom_score_adj") == own)
    }
  }

  @Test func `a launcher takes longer and shorter orders in turn`() async throws {
    try await LaunchFixture.withPool { fixture in
      var launchers: Set<Int32> = []
      for count in [1, 2_000, 3, 5_000, 0, 4_999] {
        let variables = (0..<count).map { "V\($0)=\(count)" }
        let job = try await fixture.run(environment: variables, order: { $0.command = ["/usr/bin/env"] })
        #expect(job.ending == .exited(0) && job.lines == variables + [""], "\(count) variables")
        launchers.insert(job.launcher)
      }
      #expect(launchers.count == 1)
    }
  }

  @Test(.enabled(if: LaunchFixture.isRoot, "needs root"))
  func `an idle launcher's order holds nothing of its job's environment`() async throws {
    try await LaunchFixture.withPool { fixture in
      let job = try await fixture.run("grep -c 'SECRE[T]=1' /proc/$PPID/fd/3", environment: ["SECRET=1"])
      try #require(job.stdout == "1\n", "\(job)")
      let order = try #require(KernelFiles.read("/proc/\(job.launcher)/fd/3", limit: 1 << 20))
      #expect(order.count > LaunchOrder.headerSize && order.dropFirst(LaunchOrder.headerSize).allSatisfy { $0 == 0 })
    }
  }

  /// Otherwise a process of that user could open the file through /proc, and read the orders of later jobs.
  @Test(.enabled(if: LaunchFixture.isRoot && ScratchDirectory.shell("strace true"), "needs root and strace"))
  func `a job's process closes the order file before it changes its user`() async throws {
    try await LaunchFixture.withPool { fixture in
      let launcher = try await fixture.run("true").launcher
      let beside = LaunchFixture(loop: fixture.loop, launcher: fixture.launcher)
      async let tracer = beside.run("strace -f -e trace=close,setresuid -o trace -p \(launcher) && cat trace")
      try #require(await eventually { !KernelFiles.lines("/proc/\(launcher)/status").contains("TracerPid:\t0") })
      let job = try await fixture.run("echo $$", order: { $0.identity = LaunchFixture.nobody })
      try #require(job.launcher == launcher)
      // strace ends with the last process that it traces.
      kill(launcher, SIGTERM)
      let trace = try await tracer
      let calls = trace.lines.filter { $0.hasPrefix("\(job.lines[0]) ") }
      let change = try #require(calls.firstIndex { $0.contains("setresuid(") }, "\(trace)")
      #expect(calls[..<change].contains { $0.contains("close(3)") || $0.contains("close(3 ") }, "\(calls)")
    }
  }

  @Test func `each job has its own directory, streams and exit status`() async throws {
    try await LaunchFixture.withPool { fixture in
      var launchers: Set<Int32> = []
      for number in 0..<3 {
        let directory = "\(fixture.scratch.path)/\(number)"
        mkdir(directory, 0o700)
        let job = try await fixture.run(
          "pwd; cat >&2; exit \(number)", input: Array("in \(number)".utf8), directory: directory)
        #expect(job.stdout == "\(directory)\n" && job.stderr == "in \(number)" && job.ending == .exited(Int64(number)))
        launchers.insert(job.launcher)
      }
      #expect(launchers.count == 1)
    }
  }

  @Test func `the command line shows the current job and nothing of an earlier one`() async throws {
    try await LaunchFixture.withPool { fixture in
      var launchers: Set<Int32> = []
      for id in ["first", String(repeating: "x", count: JobID.maximumBytes), "a"] {
        let job = try await fixture.run("cat /proc/$PPID/cmdline", id: id)
        #expect(job.stdout == "hero-launcher \(id)\0")
        launchers.insert(job.launcher)
      }
      #expect(launchers.count == 1)
    }
  }

  @Test(arguments: ContainmentTests.escapes.keys.sorted())
  func `nothing of a job is left when its launcher offers to run another`(escape: String) async throws {
    try await LaunchFixture.withPool { fixture in
      try ContainmentTests.prepare(fixture)
      let directory = fixture.scratch.path
      let launcher = try await fixture.run("true").launcher
      let script = ContainmentTests.escapes[escape]!.replacing("DIR", with: directory)
      let job = try await fixture.run("\(script)\nuntil [ -e escaped ]; do sleep 0.01; done")
      let left = LaunchFixture.processes(with: directory)
      #expect(left.isEmpty && job.launcher == launcher, "\(left), \(job)")
      for pid in left { kill(pid, SIGKILL) }
    }
  }

  @Test func `a later job can be stopped, and is held to its deadline`() async throws {
    try await LaunchFixture.withPool { fixture in
      var launcher = try await fixture.run("true").launcher
      let stopped = try await fixture.run(
        "trap 'echo told; exit' TERM; echo here; while :; do sleep 0.01; done", killGrace: .seconds(100),
        during: { process in
          _ = await eventually { await !process.text.isEmpty }
          await process.stop("enough")
        })
      #expect(stopped.ending == .stopped("enough") && stopped.stdout == "here\ntold\n" && stopped.launcher == launcher)
      launcher = try await fixture.run("true").launcher
      let late = try await fixture.run("echo ran", order: { $0.deadline = GuardProcess.nowMilliseconds })
      #expect(late.ending == .notStarted(LaunchReport.tooLate) && late.stdout == "" && late.launcher == launcher)
    }
  }

  @Test(arguments: [
    "trap '' TERM; kill -TERM $PPID", "kill -QUIT $PPID", "kill -KILL $$",
    // The launcher sees this job's end before the signal.
    "kill -STOP $PPID; kill -TERM $PPID; p=$PPID; (sleep 0.1; kill -CONT $p) & exit",
  ])
  func `a launcher that a signal has touched runs no other job`(script: String) async throws {
    try await LaunchFixture.withPool { fixture in
      let earlier = try await fixture.run(script)
      let later = try await fixture.run("sleep 0.05; echo done")
      #expect(later.stdout == "done\n" && later.launcher != earlier.launcher, "\(later)")
    }
  }

  @Test func `a stop that comes after a job's end does not hit the next job`() async throws {
    try await LaunchFixture.withPool { fixture in
      let ended = await Task(executorPreference: fixture.loop) { [loop = fixture.loop] in Promise<JobProcess>(on: loop)
      }
      .value
      let earlier = try await fixture.run("true", during: { ended.resolve($0) })
      let later = try await fixture.run(
        "echo here; until [ -e told ]; do sleep 0.01; done; sleep 0.05",
        during: { [directory = fixture.scratch.path] process in
          _ = await eventually { await !process.text.isEmpty }
          await ended.value().kill("late")
          close(open("\(directory)/told", O_CREAT | O_WRONLY | O_CLOEXEC, 0o600))
        })
      #expect(later.ending == .exited(0) && later.launcher == earlier.launcher, "\(later)")
    }
  }

  @Test(arguments: [SIGKILL, SIGTERM, SIGQUIT])
  func `an idle launcher that was ended is replaced`(signal: Int32) async throws {
    try await LaunchFixture.withPool { fixture in
      let launcher = try await fixture.run("true").launcher
      kill(launcher, signal)
      #expect(await isGone(launcher))
      #expect(try await fixture.run("echo ran").stdout == "ran\n")
    }
  }

  @Test(arguments: [SIGTERM, SIGQUIT])
  func `a job that is sent to a launcher that is about to end has not started`(signal: Int32) async throws {
    try await LaunchFixture.withPool { fixture in
      let launcher = try await fixture.run("true").launcher
      // Keeps the launcher from acting on the signal until it has been sent the job.
      kill(launcher, SIGSTOP)
      try #require(await eventually { KernelFiles.lines("/proc/\(launcher)/status").contains("State:\tT (stopped)") })
      kill(launcher, signal)
      let job = try await fixture.run("echo ran")
      #expect(job.ending == .notStarted(LaunchReport.notTaken) && job.stdout == "", "\(job)")
    }
  }

  @Test func `an old launcher is not kept`() async throws {
    try await LaunchFixture.withPool(lifetime: .milliseconds(20)) { fixture in
      let launcher = try await fixture.run("sleep 0.05").launcher
      #expect(await isGone(launcher))
    }
  }

  @Test func `an idle launcher that was stopped runs its next job`() async throws {
    try await LaunchFixture.withPool { fixture in
      let launcher = try await fixture.run("true").launcher
      kill(launcher, SIGSTOP)
      let job = try await fixture.run("echo ran")
      #expect(job.stdout == "ran\n" && job.launcher == launcher)
    }
  }

  @Test func `a missing directory is reported as with a new launcher`() async throws {
    try await LaunchFixture.withPool { fixture in
      _ = try await fixture.run("true")
      await #expect(throws: UVError(errno: ENOENT, operation: "run hero-launcher")) {
        try await fixture.run("true", directory: "\(fixture.scratch.path)/missing")
      }
    }
  }

  @Test func `an idle launcher ends after a while`() async throws {
    try await LaunchFixture.withPool(idleTime: .milliseconds(10)) { fixture in
      let launcher = try await fixture.run("true").launcher
      #expect(await isGone(launcher))
    }
  }

  @Test func `a spare launcher ends while another is kept busy`() async throws {
    try await LaunchFixture.withPool(idleTime: .seconds(2)) { fixture in
      var round = 0
      // A stall of the machine lets both launchers expire; then the round is repeated.
      let isOnlySpareEnded = try await eventually {
        round += 1
        // Each of the two jobs waits for the other.
        let meet = "touch \(round)-$$; until [ $(ls \(round)-* | wc -l) = 2 ]; do sleep 0.01; done"
        async let first = fixture.run(meet).launcher
        async let second = fixture.run(meet).launcher
        let pair = try await [first, second]
        _ = try await eventually {
          _ = try await fixture.run("true")
          return pair.contains { ProcessTable.entry($0) == nil }
        }
        return pair.contains(try await fixture.run("true").launcher) && pair.contains { ProcessTable.entry($0) == nil }
      }
      #expect(isOnlySpareEnded)
    }
  }

  @Test func `an idle launcher ends with its pool`() async throws {
    var launcher: Int32 = 0
    try await LaunchFixture.withPool { launcher = try await $0.run("true").launcher }
    #expect(ProcessTable.entry(launcher) == nil)
  }

  @Test func `an idle launcher ends with its node`() async throws {
    try await LaunchFixture.withPool { outer in
      // Its end of the pipe closes with the launcher's object, as with the node's process.
      let launcher = try await LaunchFixture(loop: outer.loop, launcher: Launcher(), pool: outer.pool).run("true")
        .launcher
      #expect(await isGone(launcher))
    }
  }
}

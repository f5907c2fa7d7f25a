import JobFixtures
import JobModel
import Testing

@testable import Execution

struct JobProcessTests {
  @Test(.timeLimit(.minutes(5))) func `a process gets its input, and reports both streams and its exit status`()
    async throws
  {
    try await LaunchFixture.with { fixture in
      let job = try await fixture.run("cat; printf problem >&2; exit 3", input: Array("input".utf8))
      #expect(job.ending == .exited(3))
      #expect([job.stdout, job.stderr] == ["input", "problem"])
    }
  }

  /// A plain directory stands for the node's cgroup, and the job itself raises the counter.
  @Test(
    .timeLimit(.minutes(5)),
    arguments: [("0::/unit/hero-node", "unit/memory.events"), ("4:memory:/elsewhere", "memory/memory.oom_control")])
  func `a kill names memory only if the kernel has killed meanwhile`(cgroup: String, file: String) async throws {
    try await LaunchFixture.with { plain in
      var fixture = plain
      let root = fixture.scratch.path
      let counters = "echo oom_kill 0 >unit/hero-node/memory.events; echo oom_kill 1 >\(file)"
      try #require(ScratchDirectory.shell("cd \(root); mkdir -p unit/hero-node memory; \(counters)"))
      fixture.oomKills = OOMKillCounter(cgroups: [cgroup], root: root)
      for (kills, end, reason) in [
        (1, "exit 137", "exit status 137"), (2, "exit 137", "exit status 137: probably out of memory"),
        (3, "kill -9 $$", "killed by signal 9 (SIGKILL): probably out of memory"), (4, "exit 1", "exit status 1"),
      ] {
        let ending = try await fixture.run("echo oom_kill \(kills) >\(file); \(end)").ending
        let failure = try #require(JobFailure(ending, timeoutSeconds: 0))
        #expect(failure.reason == reason && (failure.condition == .exitStatus(137)) == (end == "exit 137"))
      }
    }
  }
}

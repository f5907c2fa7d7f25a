import JobModel
import Testing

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
}

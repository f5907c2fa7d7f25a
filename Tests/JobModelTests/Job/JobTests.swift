import JobFixtures
import Testing

@testable import JobModel

struct JobTests {
  @Test func `equality ignores the trace and compares text by bytes`() {
    let traced = sampleJob().traced(by: TraceContext("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))
    #expect(traced.options?.trace != nil)
    #expect(traced == sampleJob())
    #expect(sampleJob(environment: ["A": "\u{E9}"]) != sampleJob(environment: ["A": "e\u{301}"]))
  }
}

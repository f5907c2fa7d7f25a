import Testing

@testable import JobModel

struct WorkOutcomeTests {
  @Test func `the retry condition is the cause, or else a nonzero exit status`() {
    #expect(WorkOutcome(.error(""), exitStatus: 3, cause: .timeout).condition == .timeout)
    #expect(WorkOutcome(.error(""), exitStatus: 3, cause: .signal).condition == .signal)
    #expect(WorkOutcome(.error(""), exitStatus: 3).condition == .exitStatus(3))
    #expect(WorkOutcome(.error(""), exitStatus: 0).condition == .failed)
  }
}

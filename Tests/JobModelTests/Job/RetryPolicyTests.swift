import Testing

@testable import JobModel

struct RetryPolicyTests {
  @Test func `another attempt follows what is named, as often as it may`() {
    func isRetried(_ conditions: Set<RetryCondition>?, _ end: RetryCondition, attempt: Int = 1) -> Bool {
      RetryPolicy(maxAttempts: 3, conditions: conditions).pause(after: end, attempt: attempt, fraction: 0) != nil
    }
    #expect(!isRetried(nil, .exitStatus(1)) && !isRetried([], .timeout))
    #expect(isRetried([.failed], .exitStatus(1)) && !isRetried([.failed], .signal) && !isRetried([.failed], .timeout))
    #expect(isRetried([.exitStatus(3)], .exitStatus(3)) && !isRetried([.exitStatus(3)], .exitStatus(4)))
    #expect(isRetried([.timeout, .signal], .signal, attempt: 2) && !isRetried([.signal], .signal, attempt: 3))
  }
}

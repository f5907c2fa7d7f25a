import Testing

@testable import JobModel

@Suite("When and how often a job runs", .timeLimit(.minutes(5)))
struct JobOptionsTests {
  @Test func `options come back from their text`() {
    var options = JobOptions()
    #expect(options.text == nil)
    (options.priority, options.runAt) = (-100, Timestamp(milliseconds: 5))
    options.startBefore = Timestamp(milliseconds: 6)
    options.retry.conditions = []
    #expect(options.text == "priority=-100 run_at=5 start_before=6 retry_on=")
    #expect(JobOptions(text: options.text!) == options)
    options.retry = RetryPolicy(maxAttempts: 3, conditions: [.exitStatus(9), .signal], backoff: Backoff())
    options.retry.backoff!.seconds = 0.1
    #expect(JobOptions(text: options.text!) == options)
    options.after = [JobID(trusted: "a b,c=%"), JobID(trusted: "é")]
    options.onFailure = .wait
    options.limit = ConcurrencyLimit(key: "customer, 7", concurrency: 2)
    #expect(JobOptions(text: options.text!) == options)
    options.limit!.rate = StartRate(starts: 3, seconds: 0.5)
    options.unique = UniqueKey(key: "a key", states: [.queued, .failed], seconds: 60)
    // The stores find the key by the first word.
    #expect(options.text!.hasPrefix("unique=a%20key unique_while=failed,queued unique_for=60.0 "))
    #expect(JobOptions(text: options.text!) == options)
    // Of a newer node.
    #expect(JobOptions(text: "colour=red priority=3 x").priority == 3)
  }
}

import JobModel
import Testing

@Suite struct DuplicateRuleTests {
  private func record(
    _ status: JobStatus, id: String = "j", payload: String = "p", result: String = "r", at time: Int64 = 1
  ) -> JobRecord {
    let job = Job(
      id: JobID(trusted: id), callerID: "c", contextID: "x", payload: payload, runner: RunnerName(trusted: "r"),
      executor: ExecutorName(trusted: "shell"), environment: ["B": "2", "A": "1"])
    return JobRecord(
      job: job, status: status, createdAt: Timestamp(milliseconds: time),
      result: status == .completed ? .success(result) : status.isFinal ? .error(result) : nil)
  }

  @Test func `the job that has got further keeps the id`() {
    let order = [JobStatus.completed, .failed, .running, .queued, .created].map { record($0, payload: $0.rawValue) }
    #expect(order.reversed().sorted(by: DuplicateRule.prefers) == order)
  }

  @Test func `exactly one of two different jobs wins, whatever the clocks say`() {
    for other in [record(.completed, payload: "q", at: 5), record(.completed, result: "s", at: 5)] {
      let wins = DuplicateRule.prefers(other, over: record(.completed))
      for time: Int64 in [1, 9] { #expect(DuplicateRule.prefers(record(.completed, at: time), over: other) != wins) }
    }
  }

  @Test func `only a copy without a definition or result of its own is redundant`() {
    let losers = [
      record(.queued), record(.completed, at: 2), record(.queued, payload: "q"), record(.completed, result: "s"),
      record(.failed),
    ]
    #expect(
      losers.map { DuplicateRule.isRedundant($0, beside: record(.completed), artifacts: (nil, nil)) } == [
        true, true, false, false, false,
      ])
  }

  @Test func `a derived id is stable and valid, and differs for different jobs`() throws {
    #expect(record(.queued).renamed.job.id.rawValue == "j~48a6d5c352562574")
    let long = ["a", "b"].map { record(.queued, id: String(repeating: "é", count: 127) + $0).job.derivedID }
    #expect(try JobID(long[0].rawValue) != JobID(long[1].rawValue))
  }
}

import JSON
import Testing

@testable import JobModel
@testable import Queueing

@Suite("The outcome of an attempt")
struct AttemptVerdictTests {
  private static let node = NodeName(trusted: "n")
  private static let worker = JobLease(number: 1, seconds: 60, worker: WorkerName(trusted: "w"))
  private static let peer = JobLease(
    number: 1, seconds: 60, peer: NodeRun(node: node, address: "127.0.0.1:1", number: 1))
  private let success = AttemptEnd.finished(WorkOutcome(.success("done")))

  /// Returns the result of a job that ends while a stop is pending.
  private func result(_ end: AttemptEnd, by lease: JobLease?, renews: Bool = false, isResumed: Bool = false) throws
    -> JobResult?
  {
    var settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "r"))
    settings.retryOn = [.exitStatus(7)]
    let job = Job(
      id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: settings.name,
      executor: ExecutorName(trusted: "sh"), timeoutSeconds: 0, environment: [:])
    let record = JobRecord(job: job, status: .running, attempt: 1, createdAt: .now, lease: lease)
    var report: AttemptReport? = AttemptReport(end)
    if let lease {
      let now = ContinuousClock.now
      var hold = LeaseHold(lease, at: now, isResumed: isResumed)
      hold.stop("stopped")
      if renews { _ = hold.renew(1, at: now) }
      _ = hold.close(1, by: end, at: now)
      report = hold.report(report, timeoutSeconds: 0)
    }
    let verdict = report?.verdict(
      for: record, settings, stop: .requested("stopped", .stopped, key: nil), fraction: 0, at: .now)
    return try verdict?.step.apply(to: record).result
  }

  @Test(arguments: [nil, peer, worker])
  func `a pending stop spares only a job that has ended for good`(lease: JobLease?) throws {
    #expect(try result(success, by: lease) == .success("done"))
    #expect(try result(.finished(WorkOutcome(.error("final"), exitStatus: 1)), by: lease) == .error("final"))
    let retriable = AttemptEnd.finished(WorkOutcome(.error("again"), exitStatus: 7))
    for end in [retriable, .interrupted("x"), .aborted("x"), .released, .fenced, .expired] {
      #expect(try result(end, by: lease) == .error("stopped"))
    }
  }

  @Test func `a worker that may know of the stop cannot succeed`() throws {
    #expect(try result(success, by: Self.worker, renews: true) == .error("stopped"))
    #expect(try result(success, by: Self.worker, isResumed: true) == .error("stopped"))
    #expect(try result(success, by: Self.peer, renews: true, isResumed: true) == .success("done"))
  }

  @Test(arguments: [nil, peer, worker])
  func `a fence uses up no attempt, a bounded number of times`(lease: JobLease?) throws {
    let settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "r"), maxAttempts: 2)
    let job = Job(
      id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: settings.name, executor: .shell)
    var record = JobRecord(job: job, status: .queued, createdAt: .now)
    while record.status == .queued, record.attempt < 100 {
      record = try JobTransition.start(at: .now, lease: lease).apply(to: record)
      let verdict = AttemptReport(.fenced, summary: "why").verdict(
        for: record, settings, stop: nil, fraction: 0, at: .now)
      record = try #require(verdict).step.apply(to: record)
    }
    #expect(record.status == .failed && record.interruptions == 20 && record.attempt == 22)
  }

  @Test func `a worker that could not report during an outage has not timed out`() {
    let start = ContinuousClock.now
    var hold = LeaseHold(Self.worker, at: start, timeLeft: .seconds(10))
    hold.postponeTimeout(at: start + .seconds(20))
    #expect(hold.renew(1, at: start + .seconds(20)) == .active)
    #expect(hold.renew(1, at: start + .seconds(79)) == .active)
    #expect(hold.renew(1, at: start + .seconds(81)) == .stop)
  }

  @Test func `the events and errors of older versions get their cause from the text`() {
    let causes: [String: EndCause] = [
      "exit status 2: no": .exit, "killed by signal 9 (SIGKILL)": .signal, "stopped": .stopped,
      "the node was stopped": .interrupted, "its worker w was lost while it ran (attempt 1 of 1)": .lost,
      "job a, after which it was to run, did not complete": .dependency, "its runner r was removed": .runnerRemoved,
      "it was not started in time (start_before)": .expired, "ValueError: stopped": .error,
    ]
    for (reason, cause) in causes { #expect(JobEvent.list("1\tfailed\t1\tn\t\(reason)\n").first?.cause == cause) }
    #expect(JobEvent.list("1\trequeued\t1\tn\tRetried manually\n").map(\.cause) == [nil])
    let message: JSON = "Try again later: at most 2 jobs (jobs.max_waiting_per_caller) may wait per caller_id"
    #expect(ErrorCause(of: ["message": message]) == .callerLimit)
    #expect(ErrorCause(of: ["message": message, "data": ["cause": "unavailable"]]) == nil)
  }
}

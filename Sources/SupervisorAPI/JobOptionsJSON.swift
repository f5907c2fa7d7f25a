import ExactText
import JSONRPC
import Supervisor

// Parses and encodes the optional fields of jobs and runners that control when and how often a job runs.

extension Params {
  /// The optional fields of a job; `nil` when there is none.
  func jobOptions() throws(JSONRPCError) -> JobOptions? {
    guard JobOptions.fields.contains(where: { optional($0) != nil }) else { return nil }
    var options = JobOptions()
    options.priority = try optionalInt("priority", in: JobOptions.priorities) ?? 0
    options.runAt = try time("run_at")
    options.startBefore = try time("start_before")
    if let runAt = options.runAt, let deadline = options.startBefore, deadline <= runAt {
      throw invalid("start_before", expected: "a time after run_at (\(runAt)), or the job can never start")
    }
    options.after = try ids("after", atMost: 1000)
    if JobAttachments.fields.contains(where: { optional($0) != nil }) {
      options.attachments = try attachments()
      options.after += Set(options.attachments.inputFrom.values).subtracting(options.after).sorted()
    }
    options.onFailure = try choice("on_failure") ?? options.onFailure
    if optional("limit") != nil {
      let limit = try params("limit")
      try limit.refuseOthers(than: ["key", "concurrency", "rate"])
      let rate = try limit.startRate()
      // A rate without a concurrency implies the maximum concurrency.
      let concurrency = try limit.int("concurrency", in: 1...10_000, default: rate == nil ? 1 : 10_000)
      options.limit = ConcurrencyLimit(key: try limit.key(), concurrency: Int(concurrency), rate: rate)
    }
    if optional("unique") != nil { options.unique = try params("unique").uniqueKey() }
    if let text = try optionalString("traceparent") {
      guard let trace = TraceContext(text) else {
        throw invalid("traceparent", expected: "a traceparent header value (W3C Trace Context)")
      }
      options.trace = trace
    }
    options.retry = try retryPolicy()
    return options
  }

  /// The field `key` of a limit or a unique key.
  private func key() throws(JSONRPCError) -> ExactText {
    let key = try string("key")
    guard !key.isEmpty, key.utf8.count <= 256 else { throw invalid("key", expected: "a text of 1 to 256 bytes") }
    return ExactText(key)
  }

  private func uniqueKey() throws(JSONRPCError) -> UniqueKey {
    try refuseOthers(than: ["key", "while", "for"])
    // At most one year.
    let seconds = try self.seconds("for", in: 0...31_536_000) ?? 0
    var expected: String { "a list of \(JobStatus.allCases.map(\.rawValue).joined(separator: ", "))" }
    let states = try list("while", count: 1...Int.max, expected: expected) {
      $0.stringValue.flatMap { JobStatus(exactly: $0) }
    }
    guard let states else { return UniqueKey(key: try key(), seconds: seconds) }
    return UniqueKey(key: try key(), states: Set(states), seconds: seconds)
  }

  /// The field `rate` of a runner or a limit.
  func startRate() throws(JSONRPCError) -> StartRate? {
    guard optional("rate") != nil else { return nil }
    let rate = try params("rate")
    try rate.refuseOthers(than: ["starts", "seconds"])
    let range = Int64(StartRate.starts.lowerBound)...Int64(StartRate.starts.upperBound)
    _ = try rate.required("starts", "an integer from \(range.lowerBound) to \(range.upperBound)")
    return StartRate(
      starts: Int(try rate.int("starts", in: range, default: 1)),
      seconds: try rate.seconds("seconds", in: StartRate.spans) ?? 1)
  }

  private func ids(_ name: String, atMost maximum: Int) throws(JSONRPCError) -> [JobID] {
    let ids = try list(name, count: 0...maximum, expected: "a list of at most \(maximum) ids of jobs") {
      $0.stringValue.flatMap { try? JobID($0) }
    }
    var seen: Set<JobID> = []
    return ids?.filter { seen.insert($0).inserted } ?? []
  }

  /// `max_attempts`, `retry_on` and `backoff`, of a job or of a runner.
  func retryPolicy() throws(JSONRPCError) -> RetryPolicy {
    var policy = RetryPolicy()
    policy.maxAttempts = try optionalInt("max_attempts", in: JobOptions.attempts)
    let expected = "an array of \"failed\", \"timeout\", \"signal\" and exit statuses from 1 to 255"
    let conditions = try list("retry_on", count: 0...256, expected: expected) { element -> RetryCondition? in
      let text = element.stringValue ?? element.integerValue.flatMap { (1...255).contains($0) ? "\($0)" : nil }
      let condition = text.flatMap(RetryCondition.init(text:))
      return condition == .exitStatus(0) ? nil : condition
    }
    policy.conditions = conditions.map { Set($0) }
    if optional("backoff") != nil { policy.backoff = try params("backoff").backoff() }
    return policy
  }

  private func backoff() throws(JSONRPCError) -> Backoff {
    try refuseOthers(than: ["kind", "seconds", "factor", "max_seconds", "jitter"])
    return Backoff(
      kind: try choice("kind"), seconds: try seconds("seconds", in: Backoff.delays),
      factor: try optionalNumber("factor", in: Backoff.factors),
      maxSeconds: try seconds("max_seconds", in: Backoff.delays),
      jitter: try optionalNumber("jitter", in: Backoff.jitters))
  }
}

extension JobOptions {
  /// The names of the fields.
  static let fields =
    [
      "priority", "run_at", "start_before", "after", "on_failure", "limit", "unique", "traceparent", "max_attempts",
      "retry_on", "backoff",
    ] + JobAttachments.fields

  /// The options that were set, as `job.get` shows them.
  var members: [(key: String, value: JSON)] {
    var object = JSONObject()
    if priority != 0 { object["priority"] = .int(Int64(priority)) }
    if let runAt { object["run_at"] = .time(runAt) }
    if let startBefore { object["start_before"] = .time(startBefore) }
    if !after.isEmpty { object["after"] = .array(after.map { .string($0.rawValue) }) }
    if onFailure != .fail { object["on_failure"] = .string(onFailure.rawValue) }
    if let limit {
      var shown: JSONObject = ["key": .string(limit.key.rawValue), "concurrency": .int(Int64(limit.concurrency))]
      if let rate = limit.rate { shown["rate"] = rate.json }
      object["limit"] = .object(shown)
    }
    if let unique {
      let states = JobStatus.allCases.filter(unique.states.contains).map { JSON.string($0.rawValue) }
      object["unique"] = ["key": .string(unique.key.rawValue), "while": .array(states), "for": .double(unique.seconds)]
    }
    if let trace { object["traceparent"] = .string(trace.text) }
    return object.members + retry.members + attachments.members
  }
}

extension StartRate {
  var json: JSON { ["starts": .int(Int64(starts)), "seconds": .double(seconds)] }
}

extension RetryPolicy {
  /// The settings that were set, as members of a JSON object.
  var members: [(key: String, value: JSON)] {
    var object = JSONObject()
    if let maxAttempts { object["max_attempts"] = .int(Int64(maxAttempts)) }
    if let conditions {
      let elements: [JSON] = conditions.sorted().map { condition in
        if case .exitStatus(let status) = condition { .int(Int64(status)) } else { .string(condition.text) }
      }
      object["retry_on"] = .array(elements)
    }
    if let backoff {
      object["backoff"] = [
        "kind": .string(backoff.kind.rawValue), "seconds": .double(backoff.seconds),
        "factor": .double(backoff.factor), "max_seconds": .double(backoff.maxSeconds),
        "jitter": .double(backoff.jitter),
      ]
    }
    return object.members
  }
}

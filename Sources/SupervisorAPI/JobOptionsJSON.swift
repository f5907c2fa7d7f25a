import ExactText
import JSONRPC
import Supervisor

// Parses and encodes the optional fields of jobs and runners that control when and how often a job runs.

extension Params {
  /// The optional fields of a job; `nil` when there is none.
  func jobOptions() throws(JSONRPCError) -> JobOptions? {
    guard JobOptions.fields.contains(where: { optional($0) != nil }) else { return nil }
    var options = JobOptions()
    let priorities = Int64(JobOptions.priorities.lowerBound)...Int64(JobOptions.priorities.upperBound)
    options.priority = Int(try int("priority", in: priorities, default: 0))
    options.runAt = try time("run_at")
    options.startBefore = try time("start_before")
    options.after = try ids("after", atMost: 1000)
    if let policy = try optionalString("on_failure") {
      guard let known = DependencyPolicy(exactly: policy) else {
        let policies = DependencyPolicy.allCases.map(\.rawValue).joined(separator: ", ")
        throw .invalidParams(field: field("on_failure"), expected: "one of \(policies)")
      }
      options.onFailure = known
    }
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
        throw .invalidParams(field: field("traceparent"), expected: "what a header traceparent has (W3C Trace Context)")
      }
      options.trace = trace
    }
    options.retry = try retryPolicy()
    return options
  }

  /// The field `key` of a limit or a unique key.
  private func key() throws(JSONRPCError) -> ExactText {
    let key = try string("key")
    guard !key.isEmpty, key.utf8.count <= 256 else {
      throw .invalidParams(field: field("key"), expected: "a text of 1 to 256 bytes")
    }
    return ExactText(key)
  }

  private func uniqueKey() throws(JSONRPCError) -> UniqueKey {
    try refuseOthers(than: ["key", "while", "for"])
    let seconds = try number("for", in: 0...31_536_000, default: 0)
    guard let value = optional("while") else { return UniqueKey(key: try key(), seconds: seconds) }
    let expected = "a list of \(JobStatus.allCases.map(\.rawValue).joined(separator: ", "))"
    guard case .array(let elements) = value, !elements.isEmpty else {
      throw .invalidParams(field: field("while"), expected: expected, got: value)
    }
    var states: Set<JobStatus> = []
    for element in elements {
      guard let status = element.stringValue.flatMap({ JobStatus(exactly: $0) }) else {
        throw .invalidParams(field: field("while"), expected: expected, got: element)
      }
      states.insert(status)
    }
    return UniqueKey(key: try key(), states: states, seconds: seconds)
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
      seconds: try rate.number("seconds", in: StartRate.spans, default: 1))
  }

  private func ids(_ name: String, atMost maximum: Int) throws(JSONRPCError) -> [JobID] {
    guard let value = optional(name) else { return [] }
    let expected = "a list of at most \(maximum) ids of jobs"
    guard case .array(let elements) = value, elements.count <= maximum else {
      throw .invalidParams(field: field(name), expected: expected, got: value)
    }
    var ids: [JobID] = []
    var seen: Set<JobID> = []
    for element in elements {
      guard let id = element.stringValue.flatMap({ try? JobID($0) }) else {
        throw .invalidParams(field: field(name), expected: expected, got: element)
      }
      if seen.insert(id).inserted { ids.append(id) }
    }
    return ids
  }

  /// `max_attempts`, `retry_on` and `backoff`, of a job or of a runner.
  func retryPolicy() throws(JSONRPCError) -> RetryPolicy {
    var policy = RetryPolicy()
    if optional("max_attempts") != nil {
      let range = Int64(JobOptions.attempts.lowerBound)...Int64(JobOptions.attempts.upperBound)
      policy.maxAttempts = Int(try int("max_attempts", in: range, default: 1))
    }
    if let value = optional("retry_on") {
      let expected = "an array of \"failed\", \"timeout\", \"signal\" and exit statuses from 1 to 255"
      guard case .array(let elements) = value, elements.count <= 256 else {
        throw .invalidParams(field: field("retry_on"), expected: expected, got: value)
      }
      var conditions: Set<RetryCondition> = []
      for element in elements {
        let text = element.stringValue ?? element.integerValue.flatMap { (1...255).contains($0) ? "\($0)" : nil }
        guard let condition = text.flatMap(RetryCondition.init(text:)), condition != .exitStatus(0) else {
          throw .invalidParams(field: field("retry_on"), expected: expected, got: element)
        }
        conditions.insert(condition)
      }
      policy.conditions = conditions
    }
    if optional("backoff") != nil { policy.backoff = try params("backoff").backoff() }
    return policy
  }

  private func backoff() throws(JSONRPCError) -> Backoff {
    try refuseOthers(than: ["kind", "seconds", "factor", "max_seconds", "jitter"])
    var backoff = Backoff()
    if let kind = try optionalString("kind") {
      guard let known = Backoff.Kind(exactly: kind) else {
        let kinds = Backoff.Kind.allCases.map(\.rawValue).joined(separator: ", ")
        throw .invalidParams(field: field("kind"), expected: "one of \(kinds)")
      }
      backoff.kind = known
    }
    backoff.seconds = try number("seconds", in: 0...Backoff.longest, default: backoff.seconds)
    backoff.factor = try number("factor", in: 1...100, default: backoff.factor)
    backoff.maxSeconds = try number(
      "max_seconds", in: 0...Backoff.longest, default: max(backoff.maxSeconds, backoff.seconds))
    backoff.jitter = try number("jitter", in: 0...1, default: backoff.jitter)
    return backoff
  }

  func number(
    _ name: String, in range: ClosedRange<Double>, default fallback: Double
  ) throws(JSONRPCError) -> Double {
    guard let value = optional(name) else { return fallback }
    guard let number = value.doubleValue, range.contains(number) else {
      func text(_ bound: Double) -> String { bound == bound.rounded() ? "\(Int64(bound))" : "\(bound)" }
      throw .invalidParams(
        field: field(name), expected: "a number from \(text(range.lowerBound)) to \(text(range.upperBound))", got: value
      )
    }
    return number
  }
}

extension JobOptions {
  /// The names of the fields.
  static let fields = [
    "priority", "run_at", "start_before", "after", "on_failure", "limit", "unique", "traceparent", "max_attempts",
    "retry_on",
    "backoff",
  ]

  /// The options that were set, as `job.get` shows them.
  var members: [(key: String, value: JSON)] {
    var members: [(key: String, value: JSON)] = []
    if priority != 0 { members.append(("priority", .int(Int64(priority)))) }
    if let runAt { members.append(("run_at", .time(runAt))) }
    if let startBefore { members.append(("start_before", .time(startBefore))) }
    if !after.isEmpty { members.append(("after", .array(after.map { .string($0.rawValue) }))) }
    if onFailure != .fail { members.append(("on_failure", .string(onFailure.rawValue))) }
    if let limit {
      var shown: JSONObject = ["key": .string(limit.key.rawValue), "concurrency": .int(Int64(limit.concurrency))]
      if let rate = limit.rate { shown["rate"] = rate.json }
      members.append(("limit", .object(shown)))
    }
    if let unique {
      let states = JobStatus.allCases.filter(unique.states.contains).map { JSON.string($0.rawValue) }
      members.append(
        ("unique", ["key": .string(unique.key.rawValue), "while": .array(states), "for": .double(unique.seconds)]))
    }
    if let trace { members.append(("traceparent", .string(trace.text))) }
    return members + retry.members
  }
}

extension StartRate {
  var json: JSON { ["starts": .int(Int64(starts)), "seconds": .double(seconds)] }
}

extension RetryPolicy {
  var members: [(key: String, value: JSON)] {
    var members: [(key: String, value: JSON)] = []
    if let maxAttempts { members.append(("max_attempts", .int(Int64(maxAttempts)))) }
    if let conditions {
      let elements: [JSON] = conditions.sorted().map { condition in
        if case .exitStatus(let status) = condition { .int(Int64(status)) } else { .string(condition.text) }
      }
      members.append(("retry_on", .array(elements)))
    }
    if let backoff {
      members.append(
        (
          "backoff",
          [
            "kind": .string(backoff.kind.rawValue), "seconds": .double(backoff.seconds),
            "factor": .double(backoff.factor), "max_seconds": .double(backoff.maxSeconds),
            "jitter": .double(backoff.jitter),
          ]
        ))
    }
    return members
  }
}

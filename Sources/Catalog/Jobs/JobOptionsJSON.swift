import ExactText
import JSONRPC
import JobModel

// Parses and encodes the optional fields of jobs and runners that control when and how often a job runs.

extension Params {
  func priority(_ name: String) throws(JSONRPCError) -> Int { try optionalInt(name, in: JobOptions.priorities) ?? 0 }
  func attemptLimit(_ name: String) throws(JSONRPCError) -> Int? { try optionalInt(name, in: JobOptions.attempts) }
  func dependencyPolicy(_ name: String) throws(JSONRPCError) -> DependencyPolicy { try choice(name) ?? .fail }
  func waitFor(_ name: String) throws(JSONRPCError) -> WaitFor? { try choice(name) }
  func arraySize(_ name: String) throws(JSONRPCError) -> Int32? {
    try optionalInt(name, in: 1...Int(Int32.max)).map { Int32($0) }
  }

  func jobResources(_ name: String) throws(JSONRPCError) -> ResourceAmounts { try resources(name) ?? ResourceAmounts() }
  func requiredLabels(_ name: String) throws(JSONRPCError) -> [NodeTerm] { try nodeTerms(name) ?? [] }

  func directory(_ name: String) throws(JSONRPCError) -> String? {
    let path = try string(name)
    guard path.utf8.first == UInt8(ascii: "/"), path.utf8.count < 4096, !path.hasZeroByte else {
      throw invalid(name, expected: "an absolute path of at most 4095 bytes")
    }
    return path
  }

  func concurrencyLimit(_ name: String) throws(JSONRPCError) -> ConcurrencyLimit? {
    let limit = try params(name)
    try limit.refuseOthers(than: ["key", "concurrency", "rate"])
    let rate = try limit.startRate()
    // A rate without a concurrency implies the maximum concurrency.
    let concurrency = try limit.int("concurrency", in: 1...10_000, default: rate == nil ? 1 : 10_000)
    return ConcurrencyLimit(key: try limit.key(), concurrency: Int(concurrency), rate: rate)
  }

  func traceContext(_ name: String) throws(JSONRPCError) -> TraceContext? {
    if let trace = TraceContext(try string(name)) { return trace }
    throw invalid(name, expected: "a traceparent header value (W3C Trace Context)")
  }

  /// The field `key` of a limit or a unique key.
  private func key() throws(JSONRPCError) -> ExactText {
    let key = try string("key")
    guard !key.isEmpty, key.utf8.count <= 256 else { throw invalid("key", expected: "a text of 1 to 256 bytes") }
    return ExactText(key)
  }

  func uniqueKey(_ name: String) throws(JSONRPCError) -> UniqueKey? {
    let unique = try params(name)
    try unique.refuseOthers(than: ["key", "while", "for"])
    // At most one year.
    let seconds = try unique.seconds("for", in: 0...31_536_000) ?? 0
    var expected: String { "a list of \(JobStatus.allCases.map(\.rawValue).joined(separator: ", "))" }
    let states = try unique.list("while", count: 1...Self.maximumListItems, expected: expected) {
      $0.stringValue.flatMap { JobStatus(exactly: $0) }
    }
    guard let states else { return UniqueKey(key: try unique.key(), seconds: seconds) }
    return UniqueKey(key: try unique.key(), states: Set(states), seconds: seconds)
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

  func jobIDs(_ name: String) throws(JSONRPCError) -> [JobID] {
    let maximum = JobGraph.maximumDependencies
    let ids = try list(name, count: 0...maximum, expected: "a list of at most \(maximum) ids of jobs") {
      $0.stringValue.flatMap { try? JobID($0) }
    }
    var seen: Set<JobID> = []
    return ids?.filter { seen.insert($0).inserted } ?? []
  }

  func retryConditions(_ name: String) throws(JSONRPCError) -> Set<RetryCondition>? {
    let expected = "an array of \"failed\", \"timeout\", \"signal\" and exit statuses from 1 to 255"
    let conditions = try list(name, count: 0...256, expected: expected) { element -> RetryCondition? in
      let text = element.stringValue ?? element.integerValue.flatMap { (1...255).contains($0) ? "\($0)" : nil }
      let condition = text.flatMap(RetryCondition.init(text:))
      return condition == .exitStatus(0) ? nil : condition
    }
    return conditions.map { Set($0) }
  }

  func backoff(_ name: String) throws(JSONRPCError) -> Backoff? {
    guard optional(name) != nil else { return nil }
    let given = try params(name)
    try given.refuseOthers(than: ["kind", "seconds", "factor", "max_seconds", "jitter"])
    return Backoff(
      kind: try given.choice("kind"), seconds: try given.seconds("seconds", in: Backoff.delays),
      factor: try given.optionalNumber("factor", in: Backoff.factors),
      maxSeconds: try given.seconds("max_seconds", in: Backoff.delays),
      jitter: try given.optionalNumber("jitter", in: Backoff.jitters))
  }
}

extension ConcurrencyLimit {
  var json: JSON {
    var shown: JSONObject = ["key": .string(key.rawValue), "concurrency": .int(Int64(concurrency))]
    if let rate { shown["rate"] = rate.json }
    return .object(shown)
  }
}

extension UniqueKey {
  var json: JSON {
    let states = JobStatus.allCases.filter(states.contains).map { JSON.string($0.rawValue) }
    return ["key": .string(key.rawValue), "while": .array(states), "for": .double(seconds)]
  }
}

extension StartRate {
  var json: JSON { ["starts": .int(Int64(starts)), "seconds": .double(seconds)] }
}

extension Set<RetryCondition> {
  var json: JSON {
    .array(
      sorted().map { if case .exitStatus(let status) = $0 { JSON.int(Int64(status)) } else { JSON.string($0.text) } })
  }
}

extension Backoff {
  var json: JSON {
    [
      "kind": .string(kind.rawValue), "seconds": .double(seconds), "factor": .double(factor),
      "max_seconds": .double(maxSeconds), "jitter": .double(jitter),
    ]
  }
}

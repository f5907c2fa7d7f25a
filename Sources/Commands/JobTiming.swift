import ArgumentParser
import ExactText
import JSONRPC
import Supervisor
import Terminal

/// The options that say when and how often a job runs.
struct JobTiming: ParsableArguments {
  @Option(help: "Jobs with a higher priority start first: -100 to 100. (default: 0)")
  var priority: Int?

  @Option(
    help: ArgumentHelp(
      "The earliest start: an RFC 3339 time, or an offset from now, such as +5m.", valueName: "time"))
  var runAt: String?

  @Option(
    help: ArgumentHelp(
      "Fail it if it was not started by then: a time, or how long from now.", valueName: "time"))
  var startBefore: String?

  @Option(help: ArgumentHelp("Only after this job has ended; may be repeated.", valueName: "id"), completion: .jobID)
  var after: [String] = []

  @Option(help: "If an --after job does not complete: fail, run, wait. (default: fail)")
  var onFailure: String?

  @Option(
    help: ArgumentHelp(
      "Limit the queue's jobs with this key by concurrency (customer-7:2) or start rate (customer-7:10/1m).",
      valueName: "key:number"))
  var limit: String?

  @Option(
    help: ArgumentHelp(
      "Refuse it if an unfinished job of the runner has this key.", valueName: "key"))
  var unique: String?

  @Option(
    help: ArgumentHelp(
      "With --unique: also refuse it if a job with that key was created within this time.", valueName: "time"))
  var uniqueFor: TimeSpan?

  @Option(help: "The maximum number of attempts. (default: the runner's)")
  var maxAttempts: Int?

  @Option(
    help: ArgumentHelp(
      "Retry after these outcomes: failed, timeout, signal, exit statuses.", valueName: "outcome,…"))
  var retryOn: String?

  @Option(
    help: ArgumentHelp(
      "The pause before the second attempt; it doubles each time, up to 5 minutes.", valueName: "time"))
  var backoff: String?

  func validate() throws {
    for (name, text) in [("--run-at", runAt), ("--start-before", startBefore)] {
      guard let text, Self.time(text) == nil else { continue }
      throw ValidationError(
        "\(name): expected a time such as 2026-12-24T18:00:00Z, or how long from now, such as +5m, got \(quoted(text))")
    }
    if let limit, Self.limit(limit) == nil {
      throw ValidationError(
        "--limit: expected a key and a number, such as customer-7:2 or customer-7:10/1m, got \(quoted(limit))")
    }
    if uniqueFor != nil, unique == nil { throw ValidationError("--unique-for needs --unique") }
    if let backoff, TimeSpan(argument: backoff) == nil {
      throw ValidationError("--backoff: expected \(TimeSpan.expectation), got \(quoted(backoff))")
    }
  }

  /// Parses `--limit`: `KEY:2` for a concurrency, or `KEY:10/1m` for a start rate.
  private static func limit(_ text: String) -> JSON? {
    guard let colon = text.utf8.lastIndex(of: UInt8(ascii: ":")), colon > text.startIndex else { return nil }
    let (key, bound) = (JSON.string(String(text[..<colon])), String(text[text.utf8.index(after: colon)...]))
    if let rate = rate(bound) { return ["key": key, "rate": rate] }
    return Int64(bound).map { ["key": key, "concurrency": .int($0)] }
  }

  /// Parses a start rate such as `10/1m`.
  static func rate(_ text: String) -> JSON? {
    let parts = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map { Substring($0) }
    guard parts.count == 2, let starts = Int64(parts[0]), let span = TimeSpan(argument: String(parts[1])) else {
      return nil
    }
    return ["starts": .int(starts), "seconds": .double(span.seconds)]
  }

  /// Parses an RFC 3339 time, or an offset from now such as `+5m`.
  private static func time(_ text: String) -> Timestamp? {
    if let time = Timestamp(rfc3339: text) { return time }
    guard text.utf8.first == UInt8(ascii: "+"), let span = TimeSpan(argument: String(text.dropFirst())) else {
      return nil
    }
    return Timestamp(milliseconds: Timestamp.now.milliseconds + Int64(span.seconds * 1000))
  }

  /// Adds a field for each option that was given.
  func add(to job: inout JSONObject) {
    if let priority { job["priority"] = .int(Int64(priority)) }
    if let time = runAt.flatMap(Self.time) { job["run_at"] = .string("\(time)") }
    if let time = startBefore.flatMap(Self.time) { job["start_before"] = .string("\(time)") }
    if !after.isEmpty { job["after"] = .array(after.map { .string($0) }) }
    if let onFailure { job["on_failure"] = .string(onFailure) }
    if let limit = limit.flatMap(Self.limit) { job["limit"] = limit }
    if let unique {
      var key: JSONObject = ["key": .string(unique)]
      if let uniqueFor { key["for"] = .double(uniqueFor.seconds) }
      job["unique"] = .object(key)
    }
    if let maxAttempts { job["max_attempts"] = .int(Int64(maxAttempts)) }
    if let retryOn { job["retry_on"] = Self.conditions(retryOn) }
    if let span = backoff.flatMap(TimeSpan.init(argument:)) { job["backoff"] = ["seconds": .double(span.seconds)] }
  }

  /// Parses comma-separated retry conditions: names and exit statuses.
  static func conditions(_ text: String) -> JSON {
    .array(
      text.utf8.split(separator: UInt8(ascii: ",")).map { part in
        let word = String(Substring(part))
        return Int64(word).map { .int($0) } ?? .string(word)
      })
  }
}

import ExactText
import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// Converts the values of flags for the API. Errors name the flag.
enum FlagValue {
  static func seconds(_ flag: String, _ text: String) throws(CommandFailure) -> Double {
    guard let seconds = DurationText.seconds(text) else { throw invalid(flag, text, DurationText.expectation) }
    return seconds
  }

  /// Parses a job's timeout, which may be `none`.
  static func timeout(_ flag: String, _ text: String) throws(CommandFailure) -> Double {
    guard let seconds = TimeoutText.seconds(text) else { throw invalid(flag, text, TimeoutText.expectation) }
    return seconds
  }

  /// Parses a time. One without a zone is local, and is echoed in UTC on standard error.
  static func time(_ flag: String, _ text: String, now: Timestamp = .now) throws(CommandFailure) -> TimeText {
    let parsed: TimeText
    do throws(InvalidInput) { parsed = try TimeText(text, now: now) } catch {
      throw invalid(flag, text, error.expected)
    }
    if parsed.form == .local { StandardStreams.error("\(flag): local time \(text) is \(parsed.time)\n") }
    return parsed
  }

  /// Parses a time, or a duration that counts back from now.
  static func pastTime(_ flag: String, _ text: String?) throws(CommandFailure) -> Timestamp? {
    guard let text else { return nil }
    if let age = TimeSpan(argument: text)?.milliseconds, !text.hasPrefix("+") {
      return Timestamp(milliseconds: Timestamp.now.milliseconds - age)
    }
    guard (try? TimeText(text, localOffset: { _ in 0 })) != nil else {
      throw .usage("\(flag): expected a duration such as 12h or a time such as 2027-01-05T09:00Z, got \(quoted(text))")
    }
    return try time(flag, text).time
  }

  /// Parses a start rate such as `10/m`.
  static func rate(_ text: String) -> JSON? {
    guard let rate = StartRate(typed: text) else { return nil }
    return ["starts": .int(Int64(rate.starts)), "seconds": .double(rate.seconds)]
  }

  /// Parses `--limit`: `KEY:2` for a concurrency, or `KEY:10/m` for a start rate.
  static func limit(_ text: String) throws(CommandFailure) -> JSON {
    if let colon = text.utf8.lastIndex(of: UInt8(ascii: ":")), colon > text.startIndex {
      let (key, bound) = (JSON.string(String(text[..<colon])), trimmed(text[text.utf8.index(after: colon)...]))
      if let count = Int64(bound) { return ["key": key, "concurrency": .int(count)] }
      if let rate = rate(bound) { return ["key": key, "rate": rate] }
    }
    throw invalid("--limit", text, "a key and a number, such as customer-7:2 or customer-7:10/1m")
  }

  /// Splits a list at commas, ignoring the spaces around them.
  static func list(_ text: String) -> [String] {
    text.utf8.split(separator: UInt8(ascii: ",")).map { trimmed(Substring($0)) }
  }

  static func invalid(_ flag: String, _ text: String, _ expected: String) -> CommandFailure {
    .usage("\(flag): expected \(expected), got \(quoted(text))")
  }
}

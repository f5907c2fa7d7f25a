import ExactText
import Glibc

/// A point in time as a user wrote it: the one parser of times, for the API and the command line.
package struct TimeText: Hashable, Sendable {
  /// What the meaning of the text depends on.
  package enum Form: Sendable {
    /// Nothing: it has a zone or an offset.
    case absolute
    /// The local time zone.
    case local
    /// The current time.
    case relative
  }

  /// Completes "expected …".
  package static let expectation = "a time such as now, +5m, \"2027-01-05 09:00\" or 2027-01-05T09:00:00Z"

  /// The years 0000 to 9999, in milliseconds since 1970.
  private static let range: Range<Int64> = -62_167_219_200_000..<253_402_300_800_000

  /// The instant that the text names.
  package let time: Timestamp
  /// How the text names it.
  package let form: Form

  /// Parses `now`, `+5m`, `-2h`, `in 5m`, `2h ago`, or a date with an optional time and zone.
  /// - Parameter localOffset: the local zone's seconds east of UTC, at an instant in seconds since 1970.
  /// - Throws: also for a local time that a clock change skips or repeats.
  package init(
    _ text: String, now: Timestamp = .now, localOffset: (Int64) -> Int64 = TimeText.systemOffset
  ) throws(InvalidInput) {
    let milliseconds: Int64
    if let seconds = Self.distance(trimmed(text)) {
      milliseconds = now.milliseconds + Int64((seconds * 1000).rounded())
      form = .relative
    } else if let written = WrittenTime(text) {
      var offset = written.offset ?? 0
      if written.offset == nil { offset = try Self.offset(atLocal: written.milliseconds / 1000, localOffset) }
      milliseconds = written.milliseconds - offset * 1000
      form = written.offset == nil ? .local : .absolute
    } else {
      throw InvalidInput(expected: Self.expectation)
    }
    guard Self.range.contains(milliseconds) else {
      throw InvalidInput(expected: "a time in the years 0000 to 9999")
    }
    time = Timestamp(milliseconds: milliseconds)
  }

  /// Parses only the forms that mean the same on every machine and at every moment.
  package static func absolute(_ text: String) -> Timestamp? {
    guard let written = WrittenTime(text), let offset = written.offset else { return nil }
    let milliseconds = written.milliseconds - offset * 1000
    return range.contains(milliseconds) ? Timestamp(milliseconds: milliseconds) : nil
  }

  /// Returns the seconds east of UTC that a time states, if it does.
  package static func offset(in text: String) -> Int64? { WrittenTime(text)?.offset }

  /// Parses a date without a time, and returns its days since 1970-01-01.
  package static func day(_ text: String) -> Int64? {
    guard text.utf8.count <= 10, let written = WrittenTime(text), written.offset == nil else { return nil }
    return written.milliseconds / 86_400_000
  }

  /// Returns the offset of this process's time zone (`TZ`, or else /etc/localtime).
  package static func systemOffset(at seconds: Int64) -> Int64 {
    var (instant, parts) = (time_t(seconds), tm())
    localtime_r(&instant, &parts)
    return Int64(parts.tm_gmtoff)
  }

  /// Returns the seconds from now, if `text` is relative.
  private static func distance(_ text: String) -> Double? {
    var scanner = InputScanner(text)
    if scanner.take("now") { return scanner.isAtEnd ? 0 : nil }
    for (prefix, sign) in [("+", 1.0), ("in ", 1.0), ("-", -1.0)] where scanner.take(prefix) {
      return DurationText.seconds(String(Substring(text.utf8.dropFirst(prefix.utf8.count)))).map { sign * $0 }
    }
    guard text.utf8.suffix(4).elementsEqual(" ago".utf8) else { return nil }
    return DurationText.seconds(String(Substring(text.utf8.dropLast(4)))).map { -$0 }
  }

  private static func offset(atLocal seconds: Int64, _ offsetAt: (Int64) -> Int64) throws(InvalidInput) -> Int64 {
    let nearby: Set<Int64> = [offsetAt(seconds - 86_400), offsetAt(seconds + 86_400)]
    let fitting = nearby.filter { offsetAt(seconds - $0) == $0 }
    if fitting.count == 1, let offset = fitting.first { return offset }
    let effect = fitting.isEmpty ? "skips" : "repeats"
    throw InvalidInput(expected: "a time with a UTC offset, because a clock change \(effect) this local time")
  }
}

/// `YYYY-MM-DD[ HH:MM[:SS[.FFF]]][ ZONE]`.
private struct WrittenTime {
  /// The clock reading, counted from 1970-01-01 00:00 in its own zone.
  var milliseconds: Int64
  /// Seconds east of UTC, if the text names a zone.
  var offset: Int64?

  init?(_ text: String) {
    var scanner = InputScanner(text)
    guard let year = scanner.number(digits: 4...4), scanner.take("-"), let month = scanner.number(digits: 1...2),
      scanner.take("-"), let day = scanner.number(digits: 1...2),
      let days = CivilTime.day(year: year, month: month, day: day)
    else { return nil }
    milliseconds = days * 86_400_000
    if scanner.isAtEnd { return }
    guard scanner.take("t") || scanner.take(" ") else { return nil }
    scanner.skipSpaces()
    if let hour = scanner.number(digits: 1...2) {
      guard hour < 24, let rest = Self.millisecondsOfHour(&scanner) else { return nil }
      milliseconds += hour * 3_600_000 + rest
      if scanner.isAtEnd { return }
      scanner.skipSpaces()
    }
    offset = Self.zone(&scanner)
    guard offset != nil, scanner.isAtEnd else { return nil }
  }

  private static func millisecondsOfHour(_ scanner: inout InputScanner) -> Int64? {
    guard scanner.take(":"), let minute = scanner.number(digits: 2...2), minute < 60 else { return nil }
    guard scanner.take(":") else { return minute * 60_000 }
    guard let second = scanner.number(digits: 2...2), second <= 60 else { return nil }
    let whole = minute * 60_000 + second * 1000
    guard scanner.take(".") || scanner.take(",") else { return whole }
    return scanner.thousandths().map { whole + $0 }
  }

  private static func zone(_ scanner: inout InputScanner) -> Int64? {
    if scanner.take("z") || scanner.take("utc") || scanner.take("gmt") { return 0 }
    let isWest = scanner.take("-")
    guard isWest || scanner.take("+"), let hours = scanner.number(digits: 2...2), hours < 24 else { return nil }
    var seconds = hours * 3600
    if scanner.take(":") || !scanner.isAtEnd {
      guard let minutes = scanner.number(digits: 2...2), minutes < 60 else { return nil }
      seconds += minutes * 60
    }
    return isWest ? -seconds : seconds
  }
}

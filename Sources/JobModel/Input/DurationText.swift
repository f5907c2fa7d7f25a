import ExactText

/// The one parser of durations, for the configuration, the API and the command line.
package enum DurationText {
  /// Completes "expected …".
  package static let expectation = "a number of seconds or a duration such as 30s, 5m or 1h30m"

  /// About 31,700 years, whose milliseconds still fit in an `Int64`.
  private static let maximumSeconds = 1e12

  /// Units must appear in this order, each at most once. Months and years have no fixed length.
  private static let units: [(names: [String], milliseconds: Double)] = [
    (["w", "wk", "wks", "week", "weeks"], 604_800_000),
    (["d", "day", "days"], 86_400_000),
    (["h", "hr", "hrs", "hour", "hours"], 3_600_000),
    (["m", "min", "mins", "minute", "minutes"], 60_000),
    (["s", "sec", "secs", "second", "seconds"], 1000),
    (["ms", "msec", "msecs", "millisecond", "milliseconds"], 1),
  ]

  /// Parses `90`, `2.5`, `500ms`, `5min`, `1h 30m` or `2 weeks`. A number without a unit is in seconds.
  package static func seconds(_ text: String) -> Double? {
    guard let seconds = number(text) ?? sum(text), (0...maximumSeconds).contains(seconds) else { return nil }
    return seconds
  }

  private static func number(_ text: String) -> Double? {
    var scanner = InputScanner(text)
    // Decimal only: `Double` also reads "nan", "0x10" and "inf".
    let number = Double(scanner.run(of: "0123456789.e+-"))
    return scanner.isAtEnd ? number : nil
  }

  private static func sum(_ text: String) -> Double? {
    var (scanner, total, units) = (InputScanner(text), 0.0, units[...])
    repeat {
      guard let value = Double(scanner.run(of: "0123456789.")) else { return nil }
      scanner.skipSpaces()
      let name = scanner.run(of: "abcdefghijklmnopqrstuvwxyz")
      guard let index = units.firstIndex(where: { $0.names.containsExactly(name) }) else { return nil }
      // Other tools read `1M` as a month.
      if name == "m", text.utf8.contains(UInt8(ascii: "M")) { return nil }
      total += value * units[index].milliseconds
      units = units[(index + 1)...]
      scanner.skipSpaces()
    } while !scanner.isAtEnd
    return total / 1000
  }
}

extension StartRate {
  /// Completes "expected …".
  package static let expectation = "a number of starts per duration, such as 10/m or 100/5m"

  /// Parses `10/m` or `100/5m`. The caller checks the ranges.
  package init?(typed text: String) {
    let parts = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
      .map { trimmed(Substring($0)) }
    guard parts.count == 2, let starts = Int(parts[0]), !parts[1].isEmpty else { return nil }
    let isUnitOnly = parts[1].unicodeScalars.allSatisfy { $0.properties.isAlphabetic }
    guard let seconds = DurationText.seconds(isUnitOnly ? "1\(parts[1])" : parts[1]) else { return nil }
    self.init(starts: starts, seconds: seconds)
  }
}

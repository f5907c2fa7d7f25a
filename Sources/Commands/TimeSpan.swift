import ArgumentParser
import ExactText

/// A duration argument: `90`, `2.5`, `30s`, `5m`, `1h30m`, `500ms`, `90d`. The default unit is seconds.
struct TimeSpan: ExpressibleByArgument, Sendable {
  /// Describes the accepted syntax in error messages.
  static let expectation = "a number of seconds, or numbers with d, h, m, s or ms, such as 5m or 1h30m"

  /// The largest accepted duration, about 31,700 years. Its milliseconds still fit in an `Int64`.
  private static let maximumSeconds = 1e12

  let seconds: Double

  /// The duration in milliseconds; `nil` if it is longer than a century, too long to add to or subtract from a date.
  var milliseconds: Int64? { seconds <= 36_525 * 86_400 ? Int64((seconds * 1000).rounded()) : nil }

  init?(argument: String) {
    guard let seconds = Self.number(argument[...]) ?? Self.sum(argument[...]), seconds <= Self.maximumSeconds else {
      return nil
    }
    self.seconds = seconds
  }

  /// Units must appear in this order, each at most once.
  private static let units: [(name: String, seconds: Double)] = [
    ("d", 86_400), ("h", 3600), ("m", 60), ("s", 1), ("ms", 0.001),
  ]

  /// Parses numbers with units, such as `1h30m`, and returns their total in seconds.
  private static func sum(_ text: Substring) -> Double? {
    var (rest, sum, units) = (text, 0.0, units[...])
    repeat {
      let digits = rest.prefix { $0.isNumber || $0 == "." }
      let name = rest[digits.endIndex...].prefix { $0.isLetter }
      guard let value = number(digits), let index = units.firstIndex(where: { $0.name.isExactly(String(name)) }) else {
        return nil
      }
      sum += value * units[index].seconds
      units = units[(index + 1)...]
      rest = rest[name.endIndex...]
    } while !rest.isEmpty
    return sum
  }

  private static func number(_ text: Substring) -> Double? {
    // Decimal only: `Double` also reads "nan", "0x10" and "inf".
    guard text.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) || ".eE+-".utf8.contains($0) }),
      let number = Double(text), number >= 0
    else { return nil }
    return number
  }
}

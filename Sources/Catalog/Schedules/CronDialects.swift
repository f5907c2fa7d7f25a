import ExactText
import JobModel

// Recognizes expressions that were written for other schedulers.

extension CronExpression {
  /// Separates a leading `CRON_TZ=ZONE` or `TZ=ZONE` from an expression.
  package static func splittingZone(_ text: String) -> (expression: String, zone: String?) {
    // With any zone, the rest would be too long.
    guard text.utf8.count <= 2 * maximumBytes else { return (text, nil) }
    let words = words(text)
    guard let parts = words.first?.fields(separatedBy: "=", maxSplits: 1, keepingEmpty: true), parts.count == 2,
      ["CRON_TZ", "TZ"].containsExactly(parts[0])
    else { return (text, nil) }
    return (words.dropFirst().joined(separator: " "), parts[1])
  }

  /// Explains how to rewrite an Amazon EventBridge expression; `nil` if `text` is not one.
  ///
  /// Its six fields end with the year instead of beginning with the second, and one of its day fields must be `?`.
  /// That puts the `?` where this syntax has the hour or the month.
  package static func adviceForAWS(_ text: String) -> String? {
    guard text.utf8.count <= maximumBytes else { return nil }
    var fields = words(text.hasPrefix("cron(") && text.hasSuffix(")") ? String(text.dropFirst(5).dropLast()) : text)
    guard fields.count == 6, fields[2].isExactly("?") || fields[4].isExactly("?") else { return nil }
    let year = fields.removeLast()
    fields[4] = weekdaysFromZero(fields[4])
    let equivalent = fields.map { $0.isExactly("?") ? "*" : $0 }.joined(separator: " ")
    return "\"\(text)\" looks like AWS syntax, but six-field expressions start with seconds; use \"\(equivalent)\""
      + (year.isExactly("*") ? "" : " (there is no year field)")
  }

  package static let adviceForSeveral =
    "a schedule has one expression, so list the times in it, as in \"0 3,15 * * *\", or create a second schedule"

  /// Why the expression may not mean what its author intended; `nil` if there is no sign of that.
  package var warning: String? {
    if let advice = Self.adviceForAWS(text) { return advice }
    let fields = Self.words(text)
    guard fields.count == 6, fields[3].isExactly("?"), fields[5].first?.isNumber == true else { return nil }
    return "day of the week 1 is Monday here, but Sunday in Quartz; use names such as MON in \"\(text)\""
  }

  /// Renumbers a day-of-week field in which Sunday is 1 and a lone `L` is Saturday.
  private static func weekdaysFromZero(_ field: String) -> String {
    if field.lowercased().isExactly("l") { return "6" }
    let bytes = zip(field.utf8, [0] + Array(field.utf8)).map { (byte: UInt8, previous: UInt8) -> UInt8 in
      "1234567".utf8.contains(byte) && !"#/".utf8.contains(previous) ? byte - 1 : byte
    }
    return String(decoding: bytes, as: UTF8.self)
  }
}

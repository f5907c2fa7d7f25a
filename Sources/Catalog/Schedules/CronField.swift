import ExactText
import JobModel

/// Parses one field of a cron expression. All text is in lower case.
struct CronField {
  typealias Invalid = CronExpression.Invalid

  /// What errors call the field.
  let label: String
  let range: ClosedRange<Int>
  /// The names of the values, beginning at the lowest. Their first three letters are accepted too.
  var names: [String] = []

  static let second = CronField(label: "second", range: 0...59)
  static let minute = CronField(label: "minute", range: 0...59)
  static let hour = CronField(label: "hour", range: 0...23)
  static let day = CronField(label: "day of the month", range: 1...31)
  static let month = CronField(
    label: "month", range: 1...12,
    names: [
      "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
      "december",
    ])
  /// Sunday is both 0 and 7.
  static let weekday = CronField(
    label: "day of the week", range: 0...7,
    names: ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"])

  static func isAny(_ text: String) -> Bool { text.isExactly("*") || text.isExactly("?") }

  /// Parses a single number or name.
  func value(_ text: String) throws(Invalid) -> Int {
    if let index = names.firstIndex(where: { $0.isExactly(text) || String($0.prefix(3)).isExactly(text) }) {
      return index + range.lowerBound
    }
    let isNumber = !text.isEmpty && text.utf8.allSatisfy { (0x30...0x39).contains($0) }
    if isNumber, text.utf8.count <= 4, let number = Int(text), range.contains(number) { return number }
    let (low, high, shown) = (range.lowerBound, range.upperBound, text.shortened(toBytes: 32))
    let words = names.isEmpty ? "" : ", or \(names[0].prefix(3)) to \(names[names.count - 1].prefix(3))"
    throw Invalid(
      reason: "has \"\(shown)\" as its \(label): expected \(low) to \(high)\(words)",
      message: "\(label) must be \(low)-\(high)\(words), got \(isNumber ? shown : "\"\(shown)\"")")
  }

  /// Expands a list of values, ranges and steps.
  func values(_ text: String) throws(Invalid) -> Set<Int> {
    var values: Set<Int> = []
    for part in text.fields(separatedBy: ",", keepingEmpty: true) {
      let rangeAndStep = part.fields(separatedBy: "/", maxSplits: 1, keepingEmpty: true)
      let step = rangeAndStep.count == 2 ? Int(rangeAndStep[1]) ?? 0 : 1
      guard step > 0, step <= range.upperBound + 1 else {
        throw Invalid(
          reason: "has a step in its \(label) that is not a number from 1 to \(range.upperBound + 1)",
          message: "\(label) step must be 1-\(range.upperBound + 1), got \"\(part)\"")
      }
      let ends = rangeAndStep[0].fields(separatedBy: "-", keepingEmpty: true)
      guard ends.count <= 2 else {
        throw Invalid(
          reason: "has a range in its \(label) with more than one \"-\"",
          message: "\(label) range must be FIRST-LAST, got \"\(part)\"")
      }
      var (low, high) = (range.lowerBound, range.upperBound)
      if !Self.isAny(rangeAndStep[0]) {
        low = try value(ends[0])
        high = ends.count == 2 ? try value(ends[1]) : rangeAndStep.count == 2 ? high : low
      }
      // Sunday is 7 at the end of a range such as `sat-sun`.
      if names == Self.weekday.names, high == 0, low > 0 { high = 7 }
      guard low <= high else {
        throw Invalid(
          reason: "has a range in its \(label) that ends before it begins",
          message: "\(label) range must ascend, got \"\(part)\"; "
            + "split it, as in \(low)-\(range.upperBound),\(range.lowerBound)-\(high)")
      }
      values.formUnion(stride(from: low, through: high, by: step))
    }
    return values
  }
}

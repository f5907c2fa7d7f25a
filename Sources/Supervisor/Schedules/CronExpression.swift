import ExactText

/// A crontab(5) expression: minute, hour, day of month, month and day of week, optionally preceded by a seconds field.
/// It operates on wall-clock times: seconds since 1970-01-01 00:00:00 local time.
public struct CronExpression: Hashable, Sendable {
  /// The expression as the user wrote it.
  public let text: String
  private let seconds, minutes, hours, days, months, weekdays: Set<Int>
  /// Whether both day of month and day of week are restricted. As in traditional cron, matching either then suffices.
  /// `*/2` counts as a restriction, as in croniter and unlike in Vixie cron.
  private let eitherDay: Bool
  /// Whether it matches every hour, and so must keep firing in the hour that repeats when the clock is set back.
  let isHourly: Bool

  /// A parse error. `reason` is worded to follow the name of the parameter that held the expression, as in "must be at
  /// most 256 bytes long".
  public struct Invalid: Error, Hashable, Sendable { public let reason: String }

  private static let macros: [String: String] = [
    "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
  ]
  private static let monthNames = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
  private static let weekdayNames = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]

  /// Parses five or six fields, or a macro such as `@daily`.
  /// - Throws: `Invalid` if the text is malformed, exceeds 256 bytes or can never match.
  public init(_ text: String) throws(Invalid) {
    guard text.utf8.count <= 256 else { throw Invalid(reason: "must be at most 256 bytes long") }
    self.text = text
    let written = text.lowercased()
    let plain = Self.macros.first { $0.key.isExactly(written) }?.value ?? written
    var fields = plain.utf8.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }.map { String(Substring($0)) }
    if fields.count == 5 { fields.insert("0", at: 0) }
    guard fields.count == 6 else {
      throw Invalid(
        reason: "must have five fields (minute, hour, day, month, day of the week), or a second before them, or be "
          + Self.macros.keys.sorted().joined(separator: ", "))
    }
    seconds = try Self.values(fields[0], 0...59, "second")
    minutes = try Self.values(fields[1], 0...59, "minute")
    hours = try Self.values(fields[2], 0...23, "hour")
    days = try Self.values(fields[3], 1...31, "day of the month")
    months = try Self.values(fields[4], 1...12, "month", names: Self.monthNames, from: 1)
    // Sunday is 0 and 7.
    weekdays = Set(
      try Self.values(fields[5], 0...7, "day of the week", names: Self.weekdayNames, from: 0).map { $0 % 7 })
    eitherDay = !Self.isAny(fields[3]) && !Self.isAny(fields[5])
    isHourly = hours.count == 24
    if next(after: 0) == nil { throw Invalid(reason: "names a day that never comes") }
  }

  private static func isAny(_ field: String) -> Bool { field.isExactly("*") || field.isExactly("?") }

  /// Expands a field to the values it matches. `what` names the field in errors; `first` is the value of `names[0]`.
  private static func values(
    _ field: String, _ range: ClosedRange<Int>, _ what: String, names: [String] = [], from first: Int = 0
  ) throws(Invalid) -> Set<Int> {
    func number(_ text: String) throws(Invalid) -> Int {
      if let index = names.firstIndex(where: { $0.isExactly(text) }) { return index + first }
      guard text.utf8.count <= 4, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let number = Int(text),
        range.contains(number)
      else {
        let words = names.isEmpty ? "" : ", or \(names[0]) to \(names.last!)"
        throw Invalid(
          reason:
            "has \"\(text.shortened(toBytes: 32))\" as its \(what): expected \(range.lowerBound) to \(range.upperBound)\(words)"
        )
      }
      return number
    }
    var values: Set<Int> = []
    for part in field.fields(separatedBy: ",", keepingEmpty: true) {
      let rangeAndStep = part.fields(separatedBy: "/", maxSplits: 1, keepingEmpty: true)
      let step = rangeAndStep.count == 2 ? Int(rangeAndStep[1]) ?? 0 : 1
      guard step > 0, step <= range.upperBound + 1 else {
        throw Invalid(reason: "has a step in its \(what) that is not a number from 1 to \(range.upperBound + 1)")
      }
      let ends = rangeAndStep[0].fields(separatedBy: "-", keepingEmpty: true)
      guard ends.count <= 2 else { throw Invalid(reason: "has a range in its \(what) with more than one \"-\"") }
      var (low, high) = (range.lowerBound, range.upperBound)
      if !isAny(rangeAndStep[0]) {
        low = try number(ends[0])
        high = ends.count == 2 ? try number(ends[1]) : rangeAndStep.count == 2 ? high : low
      }
      // Sunday is 7 at the end of a range such as `sat-sun`.
      if names == weekdayNames, high == 0, low > 0 { high = 7 }
      guard low <= high else { throw Invalid(reason: "has a range in its \(what) that ends before it begins") }
      values.formUnion(stride(from: low, through: high, by: step))
    }
    return values
  }

  /// Returns the first match after `time`; `nil` if there is none within 800 years.
  func next(after time: Int64) -> Int64? {
    let start = CivilTime(seconds: time + 1)
    var day = start.day
    let daysIn800Years = 292_200
    for _ in 0..<daysIn800Years {
      let date = CivilTime.Date(day: day)
      guard months.contains(date.month) else {
        day = CivilTime.Date.firstDay(ofMonthAfter: date)
        continue
      }
      if matchesDay(date), let second = first(from: day == start.day ? start.secondOfDay : 0) {
        return day * 86_400 + Int64(second)
      }
      day += 1
    }
    return nil
  }

  private func matchesDay(_ date: CivilTime.Date) -> Bool {
    let (day, weekday) = (days.contains(date.dayOfMonth), weekdays.contains(date.weekday))
    return eitherDay ? day || weekday : day && weekday
  }

  /// Returns the first matching second of the day at or after `second`.
  private func first(from second: Int) -> Int? {
    let (hour, minute) = (second / 3600, second / 60 % 60)
    if hours.contains(hour) {
      if minutes.contains(minute), let found = seconds.filter({ $0 >= second % 60 }).min() {
        return hour * 3600 + minute * 60 + found
      }
      if let found = minutes.filter({ $0 > minute }).min() { return hour * 3600 + found * 60 + seconds.min()! }
    }
    return hours.filter { $0 > hour }.min().map { $0 * 3600 + minutes.min()! * 60 + seconds.min()! }
  }
}

import ExactText
import JobModel

/// A crontab(5) expression: minute, hour, day of month, month and day of week, optionally preceded by a seconds field.
/// It operates on wall-clock times: seconds since 1970-01-01 00:00:00 local time.
public struct CronExpression: Hashable, Sendable {
  /// The expression as the user wrote it.
  public let text: String
  private let seconds, minutes, hours, months: Set<Int>
  private let days, weekdays: Set<CronDay>
  /// Whether both day of month and day of week are restricted. As in traditional cron, matching either then suffices.
  /// `*/2` counts as a restriction, as in croniter and unlike in Vixie cron.
  private let eitherDay: Bool
  /// Whether it ignores clock changes: its minute or hour begins with `*`, as in Debian's cron, or it matches every hour.
  let followsRealTime: Bool

  /// A parse error. `reason` is worded to follow the name of the parameter that held the expression, as in "must be at
  /// most 256 bytes long".
  public struct Invalid: Error, Hashable, Sendable {
    public let reason: String
    /// The text for people. Programs see `reason`, in an error's `data`.
    package let message: String
  }

  static let maximumBytes = 256

  private static let macros: [String: String] = [
    "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
  ]

  /// Parses five or six fields, or a macro such as `@daily`.
  /// - Throws: `Invalid` if the text is malformed, exceeds 256 bytes or can never match.
  public init(_ text: String) throws(Invalid) {
    guard text.utf8.count <= Self.maximumBytes else {
      let reason = "must be at most \(Self.maximumBytes) bytes long"
      throw Invalid(reason: reason, message: "\(reason), got \(text.utf8.count)")
    }
    let words = Self.words(text)
    // Version 0.1.0 reads the stored text, and accepts neither line breaks nor spaces around a macro.
    self.text = words.count == 1 || text.contains(where: \.isNewline) ? words.joined(separator: " ") : text
    let written = self.text.lowercased()
    var fields = Self.words(Self.macros.first { $0.key.isExactly(written) }?.value ?? written)
    if fields.count == 5 { fields.insert("0", at: 0) }
    guard fields.count == 6 else {
      let macros = Self.macros.keys.sorted().joined(separator: ", ")
      throw Invalid(
        reason: "must have five fields (minute, hour, day, month, day of the week), or a second before them, or be "
          + macros,
        message: words.first?.hasPrefix("@") == true
          ? "shortcut must be one of \(macros), got \"\(text)\""
          : "must have 5 fields (minute, hour, day, month, day of the week) or 6 (second first), got \(fields.count)"
            + (fields.count > 8 ? "; \(Self.adviceForSeveral)" : ""))
    }
    seconds = try CronField.second.values(fields[0])
    minutes = try CronField.minute.values(fields[1])
    hours = try CronField.hour.values(fields[2])
    days = Set(try fields[3].fields(separatedBy: ",", keepingEmpty: true).map(CronDay.init(ofMonth:)))
    months = try CronField.month.values(fields[4])
    weekdays = Set(try fields[5].fields(separatedBy: ",", keepingEmpty: true).map(CronDay.init(ofWeek:)))
    eitherDay = !CronField.isAny(fields[3]) && !CronField.isAny(fields[5])
    followsRealTime = hours.count == 24 || fields[1].hasPrefix("*") || fields[2].hasPrefix("*")
    if next(after: 0) == nil {
      throw Invalid(reason: "names a day that never comes", message: "no date matches \"\(text)\"")
    }
  }

  /// Splits at whitespace.
  static func words(_ text: String) -> [String] {
    text.utf8.split { " \t\r\n".utf8.contains($0) }.map { String(Substring($0)) }
  }

  /// Returns the first match after `time`; `nil` if there is none within 50 years. The rarest date, a fifth Monday in
  /// February, recurs within 40.
  func next(after time: Int64) -> Int64? {
    let start = CivilTime(seconds: time + 1)
    var from = start.day
    for _ in 0..<50 * 12 {
      let date = CivilTime.Date(day: from)
      let end = CivilTime.Date.firstDay(ofMonthAfter: date)
      if months.contains(date.month) {
        let length = date.dayOfMonth - 1 + Int(end - from)
        for day in from..<end where matches(CivilTime.Date(day: day), monthLength: length) {
          if let second = first(from: day == start.day ? start.secondOfDay : 0) { return day * 86_400 + Int64(second) }
        }
      }
      from = end
    }
    return nil
  }

  private func matches(_ date: CivilTime.Date, monthLength: Int) -> Bool {
    let day = days.contains { $0.matches(date, monthLength: monthLength) }
    let weekday = weekdays.contains { $0.matches(date, monthLength: monthLength) }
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

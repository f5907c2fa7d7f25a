import ExactText
import JobModel

/// One comma-separated element of a cron expression's day-of-month or day-of-week field.
enum CronDay: Hashable, Sendable {
  case days(Set<Int>)
  /// `L` or `L-3`: this many days before the last of the month.
  case beforeLast(Int)
  /// `15W`: the Monday to Friday nearest to this day, within the month. `nil` is `LW`, for the last day.
  case nearestWorkday(Int?)
  case weekdays(Set<Int>)
  /// `5L`: the last Friday.
  case last(weekday: Int)
  /// `1#2`: the second Monday.
  case nth(Int, weekday: Int)

  init(ofMonth text: String) throws(CronExpression.Invalid) {
    if text.isExactly("l") {
      self = .beforeLast(0)
    } else if text.isExactly("lw") {
      self = .nearestWorkday(nil)
    } else if text.hasPrefix("l-") {
      self = .beforeLast(try CronField(label: "offset after L", range: 0...30).value(String(text.dropFirst(2))))
    } else if text.hasSuffix("w"), text.count > 1 {
      self = .nearestWorkday(try CronField.day.value(String(text.dropLast())))
    } else {
      self = .days(try CronField.day.values(text))
    }
  }

  init(ofWeek text: String) throws(CronExpression.Invalid) {
    let parts = text.fields(separatedBy: "#", maxSplits: 1, keepingEmpty: true)
    if parts.count == 2 {
      let number = try CronField(label: "number after #", range: 1...5).value(parts[1])
      self = .nth(number, weekday: try CronField.weekday.value(parts[0]) % 7)
    } else if text.hasSuffix("l"), text.count > 1 {
      self = .last(weekday: try CronField.weekday.value(String(text.dropLast())) % 7)
    } else {
      self = .weekdays(Set(try CronField.weekday.values(text).map { $0 % 7 }))
    }
  }

  func matches(_ date: CivilTime.Date, monthLength: Int) -> Bool {
    let day = date.dayOfMonth
    switch self {
    case .days(let days): return days.contains(day)
    case .beforeLast(let offset): return day == monthLength - offset
    case .weekdays(let weekdays): return weekdays.contains(date.weekday)
    case .last(let weekday): return date.weekday == weekday && day + 7 > monthLength
    case .nth(let number, let weekday): return date.weekday == weekday && (day + 6) / 7 == number
    case .nearestWorkday(let wanted):
      let target = wanted ?? monthLength
      guard target <= monthLength else { return false }
      // Five weeks keep the dividend positive.
      switch (date.weekday + target - day + 35) % 7 {
      case 6: return day == (target == 1 ? 3 : target - 1)
      case 0: return day == (target == monthLength ? target - 2 : target + 1)
      default: return day == target
      }
    }
  }
}

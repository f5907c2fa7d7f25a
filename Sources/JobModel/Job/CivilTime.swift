/// A local wall-clock time, split into the day and the second of that day.
///
/// gmtime_r(3) and timegm(3) are no substitute: they take a global lock, and count leap seconds if `TZ` does.
package struct CivilTime: Hashable, Sendable {
  /// Days since 1970-01-01.
  package let day: Int64
  package let secondOfDay: Int

  package init(seconds: Int64) {
    secondOfDay = Int(((seconds % 86_400) + 86_400) % 86_400)
    day = (seconds - Int64(secondOfDay)) / 86_400
  }

  /// Returns the days from 1970-01-01 to a date, or `nil` if there is no such date.
  package static func day(year: Int64, month: Int64, day: Int64) -> Int64? {
    // Howard Hinnant's days_from_civil. Years begin on 1 March, an era is 400 years (146,097 days), and 1970-01-01 is
    // 719,468 days after 0000-03-01.
    let shiftedYear = month <= 2 ? year - 1 : year
    let era = (shiftedYear >= 0 ? shiftedYear : shiftedYear - 399) / 400
    let yearOfEra = shiftedYear - era * 400
    let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
    let days = era * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
    let date = Date(day: days)
    return date.month == month && date.dayOfMonth == day ? days : nil
  }

  /// A date of the proleptic Gregorian calendar.
  package struct Date: Hashable, Sendable {
    let year: Int64
    package let month: Int
    package let dayOfMonth: Int
    /// 0 is Sunday.
    package let weekday: Int

    /// - Parameter day: since 1970-01-01, which was a Thursday.
    package init(day: Int64) {
      // Hinnant's civil_from_days, the inverse of `CivilTime.day(year:month:day:)`.
      let shifted = day + 719_468
      let era = (shifted >= 0 ? shifted : shifted - 146_096) / 146_097
      let dayOfEra = shifted - era * 146_097
      let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
      let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
      let shiftedMonth = (5 * dayOfYear + 2) / 153
      dayOfMonth = Int(dayOfYear - (153 * shiftedMonth + 2) / 5 + 1)
      month = Int(shiftedMonth < 10 ? shiftedMonth + 3 : shiftedMonth - 9)
      year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
      weekday = Int(((day + 4) % 7 + 7) % 7)
      self.day = day
    }

    /// Days since 1970-01-01.
    private let day: Int64

    /// Returns the first day of the next month, in days since 1970-01-01.
    package static func firstDay(ofMonthAfter date: Date) -> Int64 {
      // No month ends before its 28th day, so the search begins on the day after that.
      var day = date.day + Int64(29 - date.dayOfMonth)
      while Date(day: day).month == date.month { day += 1 }
      return day
    }
  }
}

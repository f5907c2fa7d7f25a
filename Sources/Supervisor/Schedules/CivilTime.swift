/// A local wall-clock time, split into the day and the second of that day.
struct CivilTime: Hashable, Sendable {
  /// Days since 1970-01-01.
  let day: Int64
  let secondOfDay: Int

  init(seconds: Int64) {
    secondOfDay = Int(((seconds % 86_400) + 86_400) % 86_400)
    day = (seconds - Int64(secondOfDay)) / 86_400
  }

  /// A date of the proleptic Gregorian calendar.
  struct Date: Hashable, Sendable {
    let year: Int64
    let month: Int
    let dayOfMonth: Int
    /// 0 is Sunday.
    let weekday: Int

    /// - Parameter day: since 1970-01-01, which was a Thursday.
    init(day: Int64) {
      // By eras of 400 years that begin on 1 March.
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

    private let day: Int64

    static func firstDay(ofMonthAfter date: Date) -> Int64 {
      var day = date.day + Int64(29 - date.dayOfMonth)
      while Date(day: day).month == date.month { day += 1 }
      return day
    }
  }
}

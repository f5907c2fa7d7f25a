import Testing

@testable import JobModel

struct CivilTimeTests {
  @Test func `the leap day of 2000 was a Tuesday`() {
    let date = CivilTime.Date(day: 11_016)
    #expect([Int(date.year), date.month, date.dayOfMonth, date.weekday] == [2000, 2, 29, 2])
    #expect(CivilTime.day(year: 2000, month: 2, day: 29) == 11_016)
    #expect(CivilTime.Date.firstDay(ofMonthAfter: date) == 11_017)
  }

  @Test func `dates that do not exist are rejected`() {
    let dates: [(Int64, Int64)] = [(2, 29), (0, 1), (13, 1), (1, 0), (12, 32)]
    for (month, day) in dates { #expect(CivilTime.day(year: 1900, month: month, day: day) == nil) }
  }
}

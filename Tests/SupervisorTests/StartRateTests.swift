import Testing

@testable import JobModel
@testable import Queueing
@testable import Supervisor

struct StartRateTests {
  @Test func `the window opens when its oldest start leaves it`() {
    let (rate, zero) = (StartRate(starts: 2, seconds: 10), ContinuousClock.now)
    var latest = RecentStarts()
    for second in [0, 4, 10] { latest.add(zero + .seconds(second), by: rate) }
    let opening = zero + .seconds(14)
    #expect(latest.opening(by: rate, at: zero + .seconds(13)) == opening)
    #expect(latest.opening(by: rate, at: opening) == nil)
  }

  @Test func `only two numbers in range are parsed`() {
    #expect(StartRate(text: "10,0.5") == StartRate(starts: 10, seconds: 0.5))
    for text in ["0,1", "10001,1", "1,0", "1,nan", "1", "1,2,3"] { #expect(StartRate(text: text) == nil) }
  }
}

import Testing

@testable import JobModel

struct StoreTimeTests {
  @Test func `the clock continues from the time of the database`() {
    let time = StoreTime()
    time.set(Timestamp(milliseconds: 5000))
    #expect((5000..<3_600_000).contains(time.now.milliseconds))
  }
}

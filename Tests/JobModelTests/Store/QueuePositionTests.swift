import Testing

@testable import JobModel

struct QueuePositionTests {
  @Test func `generations fill the upper bits and saturate`() {
    #expect(QueuePosition.first(of: 3) == 0x300_0000_0000)
    #expect(QueuePosition.first(of: .max) == 0x3FFF_FF00_0000_0000)
  }
}

import Testing

@testable import PostgresJobStore

@Suite("The demand for readers")
struct ReaderDemandTests {
  private let start = ContinuousClock.now

  @Test func `an occasional listing holds a reader only briefly`() {
    var demand = ReaderDemand()
    for time in [0, 30, 60].map({ start + .seconds($0) }) {
      demand.note(at: time)
      #expect(!demand.hasEnded(at: time + .milliseconds(100)))
      #expect(demand.hasEnded(at: time + .milliseconds(250)))
    }
  }

  @Test func `a client that keeps listing keeps its reader, but not for long after it has stopped`() {
    var demand = ReaderDemand()
    for second in stride(from: 0, through: 600, by: 5) { demand.note(at: start + .seconds(second)) }
    #expect(!demand.hasEnded(at: start + .seconds(609)))
    #expect(demand.hasEnded(at: start + .seconds(610)))
  }

  @Test func `only frequent reads are too many for the writer`() {
    var demand = ReaderDemand()
    let polls = (0..<100).map { demand.countRead(at: start + .milliseconds(100 * $0)) }
    #expect(!polls.contains(true))
    let burst = (0..<100).map { demand.countRead(at: start + .seconds(20) + .milliseconds($0)) }
    #expect(burst.count { $0 } == 100 - ReaderDemand.busyReadsPerSecond)
  }
}

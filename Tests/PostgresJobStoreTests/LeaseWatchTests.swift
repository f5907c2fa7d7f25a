import JobModel
import Testing

@testable import PostgresJobStore

struct LeaseWatchTests {
  @Test func `silence restarts with each renewal and each new connection`() {
    var watch = LeaseWatch()
    let zero = ContinuousClock.now
    func silence(beat: Int64, at second: Int) -> Int64 {
      let row = LeaseWatch.Row(session: 1, node: NodeName(trusted: "n"), beat: beat, length: .seconds(15))
      return watch.saw([row], now: zero + .seconds(second))[0].silence.components.seconds
    }
    #expect([silence(beat: 7, at: 1), silence(beat: 7, at: 4), silence(beat: 8, at: 5)] == [0, 3, 0])
    watch.connected(at: zero + .seconds(6))
    #expect(silence(beat: 8, at: 9) == 0)
  }
}

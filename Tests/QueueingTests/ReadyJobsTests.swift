import JobModel
import Testing

@testable import Queueing

struct ReadyJobsTests {
  @Test func `higher priorities go first, but aging gives the oldest job its turn`() {
    var ready = ReadyJobs(aging: 2, perCaller: nil)
    ready.insert(sampleTicket(1))
    for position: Int64 in [3, 2] { ready.insert(sampleTicket(position) { $0.priority = 5 }) }
    let window = BacklogWindow(size: .max)
    let order = (0..<4).compactMap { _ in ready.takeFirst(upTo: .max, in: window, at: .now) { _ in true }?.position }
    #expect(order == [2, 1, 3])
  }

  @Test func `removed jobs leave no tickets behind although no job starts`() {
    var ready = ReadyJobs(aging: 0, perCaller: nil)
    for position in Int64(0)..<1000 {
      ready.insert(sampleTicket(position))
      _ = ready.remove(sampleTicket(position).id)
    }
    for position in Int64(1000)..<1100 { ready.insert(sampleTicket(position)) }
    // Stale tickets count as jobs ahead.
    #expect(ready.count(before: sampleTicket(1000).id, in: BacklogWindow(size: .max)) == 0)
  }
}

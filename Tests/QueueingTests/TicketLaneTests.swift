import Testing

@testable import JobModel
@testable import Queueing

struct TicketLaneTests {
  @Test(arguments: [5, 50] as [Int64]) func `small and large merges keep the order and drop duplicates`(count: Int64) {
    func ticket(_ position: Int64) -> Backlog.Ticket {
      Backlog.Ticket(
        id: JobID(trusted: "j\(position)"), runner: RunnerName(trusted: "r"), executor: .echo, position: position)
    }
    let (old, new) = ((1...count).map { $0 * 2 }, (0..<count).map { $0 * 3 })
    var lane = TicketLane()
    lane.merge(old.map(ticket))
    lane.merge(new.map(ticket))
    #expect(lane.count(before: 6) == 4)
    var positions: [Int64] = []
    while let first = lane.first {
      positions.append(first.position)
      lane.removeFirst()
    }
    #expect(positions == Set(old + new).sorted())
  }
}

import Gossip
import TestKit
import Testing

@testable import Placement

@Suite struct QueueSpreadTests {
  private let nodes = ["a", "b", "c", "d"].map { MemberName($0) }

  /// The sum of the squared loads, and the number of moves.
  private func cost(_ places: [MemberName], _ queues: [QueueSpread.Queue]) -> [Int] {
    let loads = nodes.map { node in places.count { $0 == node } }
    return [loads.reduce(0) { $0 + $1 * $1 }, zip(places, queues).count { $0 != $1.owner }]
  }

  @Test func `no placement is more even, or as even with fewer moves`() {
    var random = TestSeed.generator()
    for _ in 0..<300 {
      let queues = (0..<Int.random(in: 0...7, using: &random)).map { number in
        let owner = nodes.prefix(.random(in: 1...4, using: &random)).randomElement(using: &random)!
        let allowed = nodes.shuffled(using: &random).prefix(.random(in: 1...4, using: &random)).sorted()
        return QueueSpread.Queue(name: QueueName(trusted: "q\(number)"), owner: owner, allowed: allowed)
      }
      var placements: [[MemberName]] = [[]]
      for queue in queues { placements = placements.flatMap { start in queue.allowed.map { start + [$0] } } }
      let best = placements.map { cost($0, queues) }.min { $0.lexicographicallyPrecedes($1) }

      let spread = QueueSpread(queues, among: nodes)
      let moves = spread.moves
      let places = queues.map { queue in moves.first { $0.queue == queue.name }?.to.member ?? queue.owner }
      #expect(placements.contains(places))
      #expect(cost(places, queues) == best, "\(queues)")
      #expect(moves.count == best?[1])
      #expect(spread.isBalanced == moves.isEmpty)
    }
  }
}

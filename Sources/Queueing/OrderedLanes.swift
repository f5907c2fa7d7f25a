import DequeModule
import EventLoop
import JobModel

/// The lanes of a queue, with their first tickets in queue order. Every job may have a lane of its own, so a start must
/// not visit them all.
struct OrderedLanes: Sendable {
  typealias Lane = Backlog.Lane

  /// None of them is empty.
  private(set) var all: [Lane: TicketLane] = [:]
  /// Sorted by rank.
  private(set) var heads = Deque<Backlog.Head>()
  /// The lanes whose first ticket may be stale, or held back by a limit.
  private(set) var unchecked: Set<Lane> = []

  var count: Int { all.count }

  /// Changes a lane, which need not exist.
  mutating func change<Value>(_ lane: Lane, _ body: (inout TicketLane) -> Value) -> Value {
    var tickets = all.removeValue(forKey: lane) ?? TicketLane()
    let former = tickets.first
    let value = body(&tickets)
    let first = tickets.first
    if first != nil { all[lane] = tickets }
    guard first?.position != former?.position || first?.id != former?.id else { return value }
    if let former {
      let head = Backlog.Head(lane: lane, position: former.position)
      heads.remove(at: heads[heads.index(ofRank: head.rank)...].firstIndex(of: head)!)
    }
    if let first {
      heads.insertInOrder(Backlog.Head(lane: lane, position: first.position))
      unchecked.insert(lane)
    } else {
      unchecked.remove(lane)
    }
    return value
  }

  /// Notes that the first ticket of a lane is valid and has no limit.
  mutating func markChecked(_ lane: Lane) { unchecked.remove(lane) }

  /// Notes that the tickets with this position may have become stale.
  mutating func markUnchecked(at position: Int64) {
    var start = 0
    while start < heads.count {
      let run = priorityRun(from: start)
      for head in heads[heads.index(ofRank: (heads[start].rank.0, position))..<run.upperBound] {
        guard head.position == position else { break }
        unchecked.insert(head.lane)
      }
      start = run.upperBound
    }
  }

  /// The indices of the `heads` from `start` on that have the same priority.
  func priorityRun(from start: Int) -> Range<Int> {
    let priority = heads[start].lane.priority
    return start..<heads.partitioningIndex { $0.lane.priority < priority }
  }
}

extension Deque<Backlog.Head> {
  mutating func insertInOrder(_ head: Backlog.Head) { insert(head, at: index(ofRank: head.rank)) }

  func has(_ head: Backlog.Head) -> Bool {
    self[index(ofRank: head.rank)...].prefix { $0.rank == head.rank }.contains(head)
  }

  /// The index of the first head that does not precede this rank.
  fileprivate func index(ofRank rank: (Int, Int64)) -> Int { partitioningIndex { $0.rank >= rank } }
}

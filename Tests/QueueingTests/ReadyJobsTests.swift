import Gossip
import JobModel
import TestKit
import Testing

@testable import Queueing

struct ReadyJobsTests {
  private static func sized(_ position: Int64, gpus: Int, priority: Int = 0) -> Backlog.Ticket {
    sampleTicket(position) {
      $0.priority = priority
      $0.resources = ResourceAmounts(["gpus": gpus])
    }
  }

  @Test(arguments: 0..<20 as Range<UInt64>)
  func `the ordered lanes choose as a scan of all jobs does`(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    var (ready, model) = (ReadyJobs(aging: 0, perCaller: nil), [Backlog.Ticket]())
    var gone: [Backlog.Ticket] = []
    let window = BacklogWindow(size: .max)
    for step in Int64(1)...600 {
      switch Int.random(in: 0..<8, using: &random) {
      case 0...3:
        let ticket = Self.sized(
          step, gpus: .random(in: 1...30, using: &random), priority: .random(in: -1...1, using: &random))
        if step.isMultiple(of: 2) { ready.insert(ticket) } else { ready.merge([ticket]) }
        model.append(ticket)
      case 4 where !model.isEmpty:
        gone.append(model.remove(at: .random(in: model.indices, using: &random)))
        let wasPresent = ready.remove(gone.last!.id)
        #expect(wasPresent)
      case 5 where !gone.isEmpty:
        model.append(gone.remove(at: .random(in: gone.indices, using: &random)))
        ready.insert(model.last!)
      default:
        let room = ResourceAmounts(["gpus": .random(in: 1...30, using: &random)])
        let limit = Int64.random(in: step / 2...step, using: &random)
        let fits = { (needs: Backlog.Needs) in needs.shape!.resources.fits(in: room) }
        let allowed = model.filter { fits($0.needs) && $0.position <= limit }
        let first = allowed.min { (-$0.priority, $0.position) < (-$1.priority, $1.position) }
        let oldest = ready.heads(upTo: StartLimit(position: limit), in: window, at: .now, where: fits).oldest
        #expect(oldest?.id == allowed.min { $0.position < $1.position }?.id)
        let taken = ready.takeFirst(upTo: StartLimit(position: limit), in: window, at: .now, where: fits)
        #expect(taken?.id == first?.id)
        model.removeAll { $0.id == first?.id }
        if let first { gone.append(first) }
      }
    }
    let heads = Dictionary(grouping: model, by: { Backlog.Lane($0) })
      .map { Backlog.Head(lane: $0, position: $1.map(\.position).min()!) }
    let found = Array(ready.allHeads(at: .now))
    #expect(found == heads.sorted { $0.rank < $1.rank })
  }

  @Test func `a start does not visit every size that waits`() {
    var ready = ReadyJobs(aging: 2, perCaller: nil)
    ready.merge((1...1000).map { Self.sized(Int64($0), gpus: $0) })
    _ = ready.allHeads(at: .now)
    var visits = 0
    for _ in 0..<100 {
      _ = ready.takeFirst(upTo: .none, in: BacklogWindow(size: .max), at: .now) { _ in
        visits += 1
        return true
      }
    }
    #expect(ready.count == 900 && visits <= 300)
  }

  @Test func `higher priorities go first, but aging gives the oldest job its turn`() {
    var ready = ReadyJobs(aging: 2, perCaller: nil)
    ready.insert(sampleTicket(1))
    for position: Int64 in [3, 2] { ready.insert(sampleTicket(position) { $0.priority = 5 }) }
    let window = BacklogWindow(size: .max)
    let order = (0..<4).compactMap { _ in ready.takeFirst(upTo: .none, in: window, at: .now) { _ in true }?.position }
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

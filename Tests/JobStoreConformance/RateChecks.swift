import JobModel
import Testing

extension StoreCheck {
  static let rates = [
    StoreCheck("rated starts are kept once and read in pages, until they expire or are refunded") { under in
      let now = under.store.time.now
      func start(_ queue: String, _ number: Int, lasting seconds: Int = 3600) -> RatedStart {
        RatedStart(
          id: .init(queue: QueueName(trusted: queue), number: Int64(number)),
          subject: number == 0 ? .runner(RunnerName(trusted: "r")) : .key("k\u{0}é"), time: now,
          expiry: now + .seconds(seconds))
      }
      let kept = [start("a", 9), start("c", 0)] + (0..<RatedStart.page).map { start("b", $0) }
      let store = try #require(under.store as? any RatedStartStore)
      try await store.keep(kept + [start("a", 1), start("a", 2, lasting: -60), start("other", 1)], refunding: [])
      try await store.keep([kept[0]], refunding: [start("a", 1).id])

      let reopened = try #require(try await under.reopen() as? any RatedStartStore)
      let queues = ["c", "b", "a"].map { QueueName(trusted: $0) }
      let first = try await reopened.ratedStarts(of: queues, after: nil)
      let second = try await reopened.ratedStarts(of: queues, after: first.continuation)
      #expect(second.count == 2 && second.continuation == nil)
      #expect(Set(first + second).symmetricDifference(kept).isEmpty)
    }
  ]
}

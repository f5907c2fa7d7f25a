import EventLoop
import Synchronization
import TestKit
import Testing

@testable import Services

@Suite(.timeLimit(.minutes(5))) struct VacancyTurnsTests {
  @Test func `eight services ask at once, and the others learn how long they waited`() async throws {
    try await withLoop { loop in
      let (turns, asking) = (VacancyTurns(), Counter())
      for _ in 1...2 {
        let seen = await Array(0..<17).concurrentMap(on: loop) { _ in
          let waited = await turns.begin()
          let count = asking.value.add(1, ordering: .relaxed).newValue
          try? await loop.sleep(for: .milliseconds(20))
          asking.value.subtract(1, ordering: .relaxed)
          turns.end()
          return (count: count, waited: waited)
        }
        #expect(seen.map(\.count).max() == 8)
        #expect(seen[16].waited >= .milliseconds(20))
      }
    }
  }

  private final class Counter: Sendable { let value = Atomic(0) }
}

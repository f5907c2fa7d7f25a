import EventLoop
import Synchronization
import TestKit
import Testing

@testable import Placement

@Suite(.timeLimit(.minutes(5))) struct ReconciliationScheduleTests {
  @Test func `requests coalesce, and only an urgent one bypasses the throttle`() async throws {
    try await withLoop { loop in
      let schedule = ReconciliationSchedule(on: loop)
      let rounds = Mutex(0)
      let task = Task(executorPreference: loop) {
        while await schedule.next(notBefore: .now + .seconds(3600)) { rounds.withLock { $0 += 1 } }
      }
      for (requests, expected) in [([false], 0), ([true, true, false], 1), ([], 1), ([true], 2)] {
        for isUrgent in requests { schedule.request(isUrgent: isUrgent) }
        // Every task that is ready runs before the loop's next turn.
        try await loop.sleep(for: .zero)
        #expect(rounds.withLock { $0 } == expected)
      }
      task.cancel()
      await task.value
    }
  }
}

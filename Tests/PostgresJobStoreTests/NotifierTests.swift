import EventLoop
import JobModel
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct NotifierTests {
  @Test func `announcements of one loop iteration share a payload`() async throws {
    try await StoreFixture.onStore { store in
      store.notifier.announce(ended: [JobID(trusted: "a")])
      store.notifier.announce(queued: RunnerName(trusted: "b"))
      await store.notifier.send(queued: [RunnerName(trusted: "c")])
      #expect(store.statistics.notifications == 1)
    }
  }
}

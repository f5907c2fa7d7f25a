import JobModel
import Testing

@testable import PostgresJobStore

struct NotificationsTests {
  private let runner = RunnerName(trusted: "r")

  @Test func `a payload lists jobs and runners, and its sender ignores it`() {
    #expect(Notifications(ended: [JobID(trusted: "a")], queued: [runner]).payloads(from: 7) == ["7\nea\nqr"])
    #expect(Notifications.decode("7\nea\nqr", for: 8)?.queued == [runner])
    #expect(Notifications.decode("7\nea\nqr", for: 7)?.queued == nil)
  }

  @Test func `a long list is split to fit NOTIFY, or shortened to a wildcard`() {
    var pending = Notifications(ended: (0...5000).map { JobID(trusted: "\($0)") })
    let payloads = pending.payloads(from: 7)
    let decoded = payloads.flatMap { Notifications.decode($0, for: 8)!.ended }
    #expect(decoded == pending.ended)
    #expect(payloads.allSatisfy { $0.utf8.count < 8000 })
    pending.shorten()
    #expect(pending.payloads(from: 7) == ["7\n*"])
  }
}

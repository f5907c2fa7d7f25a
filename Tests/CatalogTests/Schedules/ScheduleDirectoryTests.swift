import Gossip
import JobFixtures
import Testing

@testable import Catalog

struct ScheduleDirectoryTests {
  @Test func `a firing that arrives before its schedule is kept for it`() {
    let (directory, firing) = (ScheduleDirectory(), Firing(time: 60, isDone: true))
    let schedule = Schedule(
      name: ScheduleName(trusted: "s"), timing: .every(seconds: 60), createdAt: 0, job: sampleJob())
    for (kind, body) in [(Schedule.firingKind, firing.body), (Schedule.kind, schedule.body)] {
      #expect(directory.all.isEmpty)
      directory.learn(Record(kind: kind, name: "s", version: 1, author: MemberName("n"), body: body))
    }
    #expect(directory[schedule.name]?.last == firing)
  }
}

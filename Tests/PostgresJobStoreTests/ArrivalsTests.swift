import JobModel
import Testing

@testable import PostgresJobStore

struct ArrivalsTests {
  private let runner = RunnerName(trusted: "r")

  @Test func `own jobs advance the floor, but not past unread arrivals`() {
    var arrivals = Arrivals()
    arrivals.begin(runner, last: 10)
    arrivals.assigned(15, of: runner)
    _ = arrivals.saw(20, of: runner)
    arrivals.assigned(25, of: runner)
    #expect(arrivals.unread?.after == 15)
    #expect(arrivals.unread?.upTo == 20)
  }

  @Test func `an arrival during a read leaves another unread range`() throws {
    var arrivals = Arrivals()
    arrivals.begin(runner, last: 10)
    _ = arrivals.saw(20, of: runner)
    let unread = try #require(arrivals.unread)
    _ = arrivals.saw(30, of: runner)
    let isLast = arrivals.markRead(unread)
    #expect(!isLast)
    #expect(arrivals.unread?.after == 20)
  }
}

import JobModel
import Testing

@testable import PostgresJobStore

struct BacklogFloorsTests {
  private let runner = RunnerName(trusted: "r")

  private var floors = BacklogFloors()

  /// Begins after a scan that found nothing up to position 50.
  init() {
    floors.read([runner], SharedBacklog(waiting: [], running: []), since: 0)
    floors.assigned(50)
    floors.found([], by: floors.scan)
  }

  @Test mutating func `a scan that began before a requeue does not raise the floor`() {
    let stale = floors.scan
    floors.rewind(runner, at: 7)
    floors.found([], by: stale)
    #expect(floors.scan.floors[runner] == 7)
  }

  @Test mutating func `every twentieth scan starts from the beginning`() {
    let starts = (1...20).map { _ in floors.nextScan().floors[runner] }
    #expect(starts[18] == 50)
    #expect(starts[19] == 0)
  }
}

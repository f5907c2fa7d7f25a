import Supervisor
import Testing

@testable import PostgresJobStore

struct BacklogReadingsTests {
  private let runner = RunnerName(trusted: "r")

  private var readings = BacklogReadings()

  /// Begins after a scan that found nothing up to position 50.
  init() {
    readings.read([runner], SharedBacklog(waiting: [], running: []), since: 0)
    readings.assigned(50)
    readings.found([], by: readings.scan)
  }

  @Test mutating func `a scan that began before a requeue does not raise the floor`() {
    let stale = readings.scan
    readings.reopen(runner, at: 7)
    readings.found([], by: stale)
    #expect(readings.scan.floors[runner] == 7)
  }

  @Test mutating func `every twentieth scan starts from the beginning`() {
    let floors = (1...20).map { _ in readings.nextScan().floors[runner] }
    #expect(floors[18] == 50)
    #expect(floors[19] == 0)
  }
}

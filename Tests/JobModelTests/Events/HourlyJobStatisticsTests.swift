import Testing

@testable import JobModel

@Suite("The last hour of a node's jobs")
struct HourlyJobStatisticsTests {
  private func time(minute: Int) -> Timestamp { Timestamp(milliseconds: Int64(minute) * 60_000 + 59_999) }

  @Test("counts ends and starts in their minutes, and adds up how long jobs waited and ran")
  func counts() {
    var history = HourlyJobStatistics()
    history.started(at: time(minute: 1000), waited: 30)
    history.started(at: time(minute: 1000), waited: 70)
    history.ended(at: time(minute: 1001), isCompleted: true, ran: 500)
    history.ended(at: time(minute: 1001), isCompleted: false, ran: nil)
    // Clocks that were set make spans below zero.
    history.ended(at: time(minute: 1001), isCompleted: false, ran: -5)
    let minutes = history.lastHour(time(minute: 1001))
    #expect(minutes.map(\.minute) == [1000, 1001])
    #expect(minutes[0].started == 2 && minutes[0].waitedMilliseconds == 100 && minutes[0].completed == 0)
    #expect(minutes[1].completed == 1 && minutes[1].failed == 2)
    #expect(minutes[1].ran == 2 && minutes[1].ranMilliseconds == 500)
  }

  @Test("forgets what is an hour old, and tells nothing that is yet to come")
  func forgets() {
    var history = HourlyJobStatistics()
    for minute in 1000..<1100 { history.ended(at: time(minute: minute), isCompleted: true, ran: 1) }
    #expect(history.lastHour(time(minute: 1099)).map(\.minute) == Array(1040..<1100))
    #expect(history.lastHour(time(minute: 1099)).allSatisfy { $0.completed == 1 })
    #expect(history.lastHour(time(minute: 1158)).map(\.minute) == [1099])
    #expect(history.lastHour(time(minute: 1159)) == [])
    // After the clock was set back.
    #expect(history.lastHour(time(minute: 1050)).map(\.minute) == Array(1040...1050))
  }

  @Test("comes over the wire as it was")
  func wire() throws {
    var history = HourlyJobStatistics()
    history.started(at: time(minute: 5), waited: 7)
    history.ended(at: time(minute: 5), isCompleted: false, ran: 8)
    let minutes = history.lastHour(time(minute: 5))
    #expect(try [JobMinute](wireBytes: minutes.wireBytes) == minutes && minutes.count == 1)
  }

  @Test func `jobs whose attempts are used up are counted, with the time of the last`() {
    let measurements = JobMeasurements()
    for (attempt, status, second) in [(1, JobStatus.failed, 1), (2, .completed, 2), (3, .failed, 3), (2, .timeout, 4)] {
      let job = Job(
        id: JobID(trusted: "job"), callerID: "", contextID: "", payload: "", runner: RunnerName(trusted: "r"),
        executor: ExecutorName(trusted: "shell"))
      var record = JobRecord(job: job, status: status, createdAt: time(minute: 0))
      record.attempt = attempt
      record.completedAt = time(minute: second)
      measurements.ended(record)
      #expect(measurements.exhausted == UInt64(max(0, second - 2)))
    }
    #expect(measurements.lastExhausted == time(minute: 4))
  }
}

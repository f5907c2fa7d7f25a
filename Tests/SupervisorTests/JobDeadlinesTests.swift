import Testing

@testable import Supervisor

struct JobDeadlinesTests {
  @Test func `entries are taken in order of time, and only when due`() {
    var deadlines = JobDeadlines()
    let (early, late) = (Timestamp(milliseconds: 10), Timestamp(milliseconds: 20))
    deadlines.add(sampleTicket(1) { $0.runAt = late })
    deadlines.add(sampleTicket(2) { $0.startBefore = early })
    let taken = [early, early, late].map { deadlines.take(at: $0)?.isStartDeadline }
    #expect(taken == [true, nil, false])
  }
}

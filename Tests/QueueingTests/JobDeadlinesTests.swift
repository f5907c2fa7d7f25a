import Testing

@testable import JobModel
@testable import Queueing

struct JobDeadlinesTests {
  @Test func `entries are taken in order of time, and only when due`() {
    var deadlines = JobDeadlines()
    let (early, late) = (Timestamp(milliseconds: 10), Timestamp(milliseconds: 20))
    deadlines.add(sampleTicket(1) { $0.runAt = late })
    deadlines.add(sampleTicket(2) { $0.startBefore = early })
    let taken = [early, early, late].map { deadlines.take(at: $0)?.isStartDeadline }
    #expect(taken == [true, nil, false])
  }

  @Test func `the deadlines of jobs that have started do not pile up`() {
    let runner = sampleTicket(0).runner
    var backlog = Backlog()
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    for number in Int64(1)...1000 {
      backlog.insert(sampleTicket(number) { $0.startBefore = Timestamp(milliseconds: number) })
      _ = backlog.waiting.elapsed(at: Timestamp(milliseconds: 0))
      if let start = backlog.next(at: .now) { backlog.drop(start.ticket.id) }
    }
    #expect(backlog.isEmpty && backlog.waiting.due! > Timestamp(milliseconds: 900))
  }
}

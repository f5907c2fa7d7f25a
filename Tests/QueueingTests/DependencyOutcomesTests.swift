import Testing

@testable import JobModel
@testable import Queueing

struct DependencyOutcomesTests {
  private func ticket(_ id: String, at position: Int64, priority: Int = 0) -> Backlog.Ticket {
    var options = JobOptions()
    options.priority = priority
    return Backlog.Ticket(
      id: JobID(trusted: id), runner: RunnerName(trusted: "r"), executor: .echo, position: position,
      timing: Rare(JobTiming(options, notBefore: nil)))
  }

  @Test func `outcomes come by priority and position, partial ones last, and a job has only its latest`() {
    let (first, second, urgent) = (
      ticket("first", at: 1), ticket("second", at: 2), ticket("urgent", at: 3, priority: 1)
    )
    var outcomes = DependencyOutcomes()
    let waiting = ticket("waiting", at: 0)
    for ticket in [waiting, first, waiting] { outcomes.add(.partlyMet(ticket.id), of: ticket) }
    for ticket in [second, urgent, first] { outcomes.add(.met(ticket.id), of: ticket) }
    #expect(outcomes.take(2).map(\.outcome) == [.met(urgent.id), .met(first.id)])
    #expect(outcomes.take(3).map(\.outcome) == [.met(second.id), .partlyMet(waiting.id)])
    #expect(outcomes.isEmpty)
  }

  @Test func `a narrowing does not replace an admission, which is pending until its batch is finished`() {
    let job = ticket("job", at: 1)
    var outcomes = DependencyOutcomes()
    outcomes.add(.met(job.id), of: job)
    outcomes.add(.narrowed(job.id, to: [JobID(trusted: "other")]), of: job)
    #expect(outcomes.take(2).map(\.outcome) == [.met(job.id)])
    #expect(outcomes.isPending(for: job))
    outcomes.finishBatch()
    #expect(!outcomes.isPending(for: job))
  }
}

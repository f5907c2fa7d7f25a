import Testing

@testable import Supervisor

struct DependencyOutcomesTests {
  private func ticket(_ id: String, at position: Int64, priority: Int = 0) -> Backlog.Ticket {
    var options = JobOptions()
    options.priority = priority
    return Backlog.Ticket(
      id: JobID(trusted: id), runner: RunnerName(trusted: "r"), executor: .echo, position: position,
      timing: Rare(JobTiming(options, notBefore: nil)))
  }

  @Test func `outcomes come by priority and position, and a job has only its latest`() {
    let (first, second, urgent) = (
      ticket("first", at: 1), ticket("second", at: 2), ticket("urgent", at: 3, priority: 1)
    )
    var outcomes = DependencyOutcomes()
    for ticket in [second, urgent, first] { outcomes.add(.partlyMet(ticket.id), of: ticket) }
    outcomes.add(.met(first.id), of: first)
    #expect(outcomes.take(2).map(\.outcome) == [.partlyMet(urgent.id), .met(first.id)])
    #expect(outcomes.take(2).map(\.outcome) == [.partlyMet(second.id)])
    #expect(outcomes.isEmpty)
  }
}

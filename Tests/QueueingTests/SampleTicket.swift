@testable import JobModel
@testable import Queueing

/// Returns the ticket of the `echo` job at a position.
func sampleTicket(_ position: Int64, _ adjust: (inout JobOptions) -> Void = { _ in }) -> Backlog.Ticket {
  var options = JobOptions()
  adjust(&options)
  return Backlog.Ticket(
    id: JobID(trusted: "j\(position)"), runner: RunnerName(trusted: "r"), executor: .echo, position: position,
    timing: Rare(JobTiming(options, notBefore: options.runAt)))
}

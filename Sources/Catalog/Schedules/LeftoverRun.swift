import Cluster
import ExactText
import JSONRPC
import JobModel

/// A run of a schedule in which a job completed, and the processes that it left running were killed.
package struct LeftoverRun: Hashable, Sendable {
  /// The time of the firing, in seconds since 1970.
  package let time: Int64
  /// The run's only job, or one of its steps.
  package let job: JobID
  package let runner: RunnerName
  package let leftovers: LeftoverProcesses

  package init(time: Int64, job: Job, leftovers: LeftoverProcesses) {
    (self.time, self.job, runner, self.leftovers) = (time, job.id, job.runner, leftovers)
  }

  /// Whether the definition of its job has been given a `wait_for` since.
  fileprivate func isDecided(in schedule: Schedule, _ template: Template?) -> Bool {
    guard let template else { return schedule.job.options?.waitFor != nil }
    switch template.work {
    case .job(let fields): return fields["wait_for"]?.isNull == false
    case .steps(let steps):
      // The id of a step is that of its run, a separator and its position.
      let position = job.rawValue.utf8.dropFirst(Schedule.id(of: schedule.name, at: time).rawValue.utf8.count + 1)
      return steps.contains { step in
        step.fields["wait_for"]?.isNull == false && step.members.contains { $0.text.utf8.elementsEqual(position) }
      }
    }
  }
}

extension LeftoverRun: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.addInteger(time)
    writer.add(each: job, runner, leftovers)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    time = try reader.integer()
    guard Schedule.dates.contains(time) else { throw MalformedWire("an invalid time of a run") }
    (job, runner, leftovers) = try reader.values()
  }
}

extension ScheduleDirectory {
  /// Returns a schedule's latest run with leftover processes, unless a later run has completed without any, or the job
  /// now has a `wait_for`.
  package func leftoverRun(of schedule: Schedule, templates: TemplateDirectory) -> LeftoverRun? {
    let notes = notes(of: schedule.name)
    // An older run may be that of a deleted schedule with this name.
    guard let run = notes.leftoverRun, run.time >= max(notes.lastSuccess ?? 0, schedule.createdAt) else { return nil }
    return run.isDecided(in: schedule, schedule.template.flatMap { templates[$0.name] }) ? nil : run
  }
}

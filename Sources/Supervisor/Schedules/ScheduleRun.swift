import Cluster
import ExactText

/// What became of one firing or trigger of a schedule.
package struct ScheduleRun: Equatable, Sendable {
  /// The scheduled time, in seconds since 1970.
  package let time: Int64
  /// The raw value of a `JobStatus`, or of a `FiringOutcome` if no job was created.
  package let outcome: String
  /// The duration of the job's last attempt.
  package var milliseconds: Int?
  /// Whether the job was found in a store. It is not recorded.
  package var hasJob = false

  package static let maximumKept = 20

  var isFinal: Bool { JobStatus(exactly: outcome)?.isFinal ?? true }

  /// Runs after this time came from a wrong clock, and would hide all others.
  static func latestTime(at now: Int64) -> Int64 { now + 86_400 }

  /// Returns the latest runs, newest first. Of two runs with the same time, the later in `runs` wins.
  static func latest(_ runs: [ScheduleRun], limit: Int = maximumKept, at now: Int64) -> [ScheduleRun] {
    let byTime = Dictionary(runs.map { ($0.time, $0) }, uniquingKeysWith: { $1 })
    return Array(byTime.values.filter { $0.time <= latestTime(at: now) }.sorted { $0.time > $1.time }.prefix(limit))
  }
}

extension ScheduleRun: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.addInteger(time)
    writer.add(outcome)
    writer.add(milliseconds)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(time: try reader.integer(), outcome: try reader.value(), milliseconds: try reader.value())
    guard Schedule.dates.contains(time) else { throw MalformedWire("an invalid time of a schedule's run") }
  }
}

extension ScheduleName: WireValue {}

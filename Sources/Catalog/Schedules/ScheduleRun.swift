import Cluster
import ExactText
import JobModel

/// What became of one firing or trigger of a schedule.
package struct ScheduleRun: Equatable, Sendable {
  /// The scheduled time, in seconds since 1970.
  package let time: Int64
  /// The raw value of a `JobStatus`, or of a `FiringOutcome` if no job was created.
  package let outcome: String
  /// The duration of the job's last attempt.
  package var milliseconds: Int?
  /// Whether the job was found in a store. It is not recorded.
  package var hasJob: Bool

  package static let maximumKept = 20

  package init(time: Int64, outcome: String, milliseconds: Int? = nil, hasJob: Bool = false) {
    (self.time, self.outcome, self.milliseconds, self.hasJob) = (time, outcome, milliseconds, hasJob)
  }

  package var isFinal: Bool { JobStatus(exactly: outcome)?.isFinal ?? true }

  /// Runs after this time came from a wrong clock, and would hide all others.
  package static func latestTime(at now: Int64) -> Int64 { now + 86_400 }

  /// Returns the latest runs, newest first. Of two runs with the same time, the later in `runs` wins.
  package static func latest(_ runs: [ScheduleRun], limit: Int = maximumKept, at now: Int64) -> [ScheduleRun] {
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

extension Schedule {
  /// The part of a firing's job id after the `@`.
  package static func idSuffix(at time: Int64) -> String {
    String(id(of: ScheduleName(trusted: ""), at: time).rawValue.dropFirst())
  }

  /// The inverse of `id(of:at:)`.
  package static func firing(of job: JobID) -> (ScheduleName, Int64)? {
    let bytes = job.rawValue.utf8
    guard let at = bytes.lastIndex(of: UInt8(ascii: "@")),
      let instant = Timestamp(rfc3339: String(decoding: bytes[at...].dropFirst(), as: UTF8.self))
    else { return nil }
    let (name, time) = (
      ScheduleName(trusted: String(decoding: bytes[..<at], as: UTF8.self)), instant.milliseconds / 1000
    )
    return dates.contains(time) && id(of: name, at: time) == job ? (name, time) : nil
  }
}

import EventLoop
import Wire

/// The waiting jobs of released runners that cannot move. A transfer passes them over, and offers them again later.
struct StrandedJobs: Sendable {
  private struct Entry {
    let reason: String
    let nextOffer: ContinuousClock.Instant
  }

  private var entries: [RunnerName: [JobID: Entry]] = [:]

  /// An offer may copy large files in vain.
  private static var pause: Duration { .seconds(TestDelays.capped(30)) }

  mutating func add(_ id: JobID, of runner: RunnerName, _ reason: String, at now: ContinuousClock.Instant) {
    entries[runner, default: [:]][id] = Entry(reason: reason, nextOffer: now + Self.pause)
  }

  mutating func remove(_ id: JobID, of runner: RunnerName) {
    entries[runner]?[id] = nil
    if entries[runner]?.isEmpty == true { entries[runner] = nil }
  }

  mutating func removeAll(of runner: RunnerName) { entries[runner] = nil }

  func ids(of runner: RunnerName) -> Set<JobID> { Set(entries[runner, default: [:]].keys) }

  /// Those that are not to be offered now.
  func skipped(of runner: RunnerName, at now: ContinuousClock.Instant) -> Set<JobID> {
    Set(entries[runner, default: [:]].filter { $0.value.nextOffer > now }.keys)
  }

  func problems(on node: NodeName) -> [Problem] {
    entries.compactMap { runner, jobs in
      guard let (id, entry) = jobs.min(by: { $0.key < $1.key }) else { return nil }
      let others = jobs.count == 1 ? "" : "; \(jobs.count) jobs are affected"
      return Problem(
        .transferFailing, subject: runner.rawValue, runner: runner,
        cause: "job \(id) stays on \(node), which no longer owns its runner: \(entry.reason)\(others)",
        remedy: "correct that cause, move the runner back to \(node), or stop the job")
    }
  }
}

/// An offered job that the receiver cannot take.
struct DeclinedOffer: Sendable {
  let job: JobID
  let reason: String
}

extension DeclinedOffer: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: job, reason) }
  init(from reader: inout WireReader) throws(MalformedWire) { (job, reason) = try reader.values() }
}

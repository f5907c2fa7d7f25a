import Cluster
import JobModel

/// What holds for a whole run, whichever stores have its jobs. Most runs never have a note.
package struct RunNote: Hashable, Sendable {
  package enum State: String, CaseIterable, Sendable, WireValue {
    /// It waits until the other runs of its schedule have ended.
    case waiting
    /// It was stopped while some of its jobs were out of reach.
    case stopped
    /// The node that has it is down.
    case lost
    /// That node was forgotten, or has returned without it.
    case forgotten
    /// It has returned, and was let through after a later run.
    case outOfOrder
  }

  /// The id of its closing job, or of its only job.
  package let run: JobID
  /// The owner of this runner acts on the note.
  package let runner: RunnerName
  package var state: State
  /// The nodes that may have its unreachable jobs.
  package var nodes: [NodeName]
  /// The only jobs that the note concerns; empty for all.
  package private(set) var steps: [JobID] = []
  /// Whether a later run of its schedule has begun while it was lost.
  package var isOvertaken = false
  /// When the state last changed, in seconds since 1970.
  package private(set) var since: Int64
  /// Tells this note from an earlier one in the same state.
  private var nonce = Int64.random(in: 0...Int64.max)

  /// For how long a run that was forgotten or ran out of order remains a problem.
  package static let reportedSeconds: Int64 = 3600

  package init(_ state: State, run: JobID, runner: RunnerName, nodes: [NodeName] = [], at time: Int64) {
    (self.state, self.run, self.runner, since) = (state, run, runner, time)
    // The note has to fit in a record.
    self.nodes = Array(nodes.prefix(4))
  }

  /// Whether the queues must not start its jobs.
  package var withholdsJobs: Bool {
    switch state {
    case .waiting, .stopped: true
    case .lost, .forgotten: isOvertaken
    case .outOfOrder: false
    }
  }

  package func entering(_ state: State, at time: Int64) -> RunNote {
    var next = self
    (next.state, next.since) = (state, time)
    return next
  }

  /// Narrows the note to some steps, if their ids fit in its record.
  package func limited(to steps: [JobID]) -> RunNote {
    var next = self
    next.steps = steps
    return next.wireBytes.count <= 1024 ? next : self
  }
}

extension RunNote: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(run)
    writer.add(runner)
    writer.add(state)
    writer.add(nodes)
    writer.add(steps)
    writer.add(isOvertaken)
    writer.addInteger(since)
    writer.addInteger(nonce)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    run = try reader.value()
    runner = try reader.value()
    state = try reader.value()
    nodes = try reader.value()
    steps = try reader.value()
    isOvertaken = try reader.value()
    since = try reader.integer()
    nonce = try reader.integer()
    guard Schedule.dates.contains(since) else { throw MalformedWire("an invalid time in a run's note") }
  }
}

extension JobID {
  /// The ids of the runs to which a job with this id could belong: a step's id is its run's, a dot and a name.
  package var possibleRuns: [JobID] {
    let bytes = rawValue.utf8
    let dots = bytes.indices.filter { bytes[$0] == UInt8(ascii: ".") && $0 != bytes.startIndex }
    return [self] + dots.map { JobID(trusted: String(decoding: bytes[..<$0], as: UTF8.self)) }
  }
}

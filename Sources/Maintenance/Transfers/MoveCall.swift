import Cluster

/// One step of a move to PostgreSQL at one node (docs/internals/store-move.md).
package struct MoveCall: Sendable {
  package enum Step: String, CaseIterable, Sendable, WireValue {
    /// Checks that the node could move, and changes nothing.
    case check
    /// Keeps the node from starting jobs for a while.
    case pause
    /// Makes an idle node note the attempt durably.
    case bind
    /// Ends the pause. The caller knows that the attempt, if it names one, will never be committed.
    case release
  }

  package typealias Handler = @Sendable (MoveCall) async throws(SupervisorError) -> MoveReport

  package let step: Step
  /// The connection string, for the steps that use the database.
  package let url: String
  /// The attempt's random id; 0 for none.
  package let attempt: Int
  /// For `bind`. It is not part of this structure's encoding; `Calls.moveStoreWithLease` carries it.
  package var leaseSeconds: Double?

  package init(_ step: Step, url: String = "", attempt: Int = 0) {
    (self.step, self.url, self.attempt) = (step, url, attempt)
  }
}

extension MoveCall: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: step, url, attempt) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (step, url, attempt) = try reader.values()
  }
}

/// A node's response to a `MoveCall`. Each step fills in what it has found out.
package struct MoveReport: Sendable {
  /// Identifies the database that the node has reached.
  package var database = ""
  package var jobs = 0
  package var finishedJobs = 0
  /// The node's `retention.max_jobs`.
  package var retainedJobs = 0
  /// The size of the SQLite file.
  package var bytes = 0
  /// The attempts that it executes, or has leased to workers and peers.
  package var running = 0
  /// The jobs that are on their way to or from a peer.
  package var transfers = 0
  /// Whether it has noted the attempt.
  package var isBound = false

  package var isIdle: Bool { running == 0 && transfers == 0 }

  package init() {}
}

extension MoveReport: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: database, jobs, finishedJobs, retainedJobs, bytes, running, transfers, isBound)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (database, jobs, finishedJobs, retainedJobs, bytes, running, transfers, isBound) = try reader.values()
  }
}

import Cluster

/// How far a restart in place has got.
package struct RestartReport {
  package enum State: String, CaseIterable, Sendable, WireValue {
    case pending
    case done
    /// The node continues with its former program.
    case failed
    /// Likewise, and only a full restart can make the change.
    case incompatible
  }

  /// Random; tells it from other restarts of the node.
  package let id: Int
  package var state = State.pending
  /// That of the program which the node runs, or is about to run.
  package var version: String
  /// What was kept, once it is done.
  package var jobs = 0
  package var copies = 0
  /// Why it has failed or, if it is done, what is wrong with the node since.
  package var error: String?

  package init(version: String) { (id, self.version) = (.random(in: 1..<1 << 53), version) }
}

extension RestartReport: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: id, state, version, jobs, copies, error) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (id, state, version, jobs, copies, error) = try reader.values()
  }
}

/// Why a node does not restart in place. Nothing has changed.
package struct RestartRefusal: Error {
  package let reason: String
  package let needsFullRestart: Bool

  package init(_ reason: String, needsFullRestart: Bool = false) {
    (self.reason, self.needsFullRestart) = (reason, needsFullRestart)
  }
}

/// Restarts the process of this node.
package protocol NodeRestarter: AnyObject, Sendable {
  /// Returns once the restart is certain or refused.
  func restart() async -> RestartReport
  /// `nil` if the process has not been restarted in place.
  var lastRestart: RestartReport? { get async }
}

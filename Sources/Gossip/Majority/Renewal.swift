/// Why a voter can hold no node lease at present.
package struct Absence: Hashable, Sendable {
  package enum Cause: UInt8, Sendable {
    /// It has announced its leave.
    case left
    /// Its lifeline has ended cleanly, and its host has refused the port.
    case crashed
    /// A majority has not heard from it for a whole lease.
    case silent
  }

  package let cause: Cause
  /// The `MemberProfile.startedAt` of the process that has stopped; unused for a silent one.
  package let run: UInt64

  package init(_ cause: Cause, run: UInt64 = 0) { (self.cause, self.run) = (cause, run) }
}

/// A node's request for a voter's vote, which renews its lease.
package struct Renewal: Hashable, Sendable {
  package let node: MemberName
  package let run: UInt64
  /// See `Voters.digest`.
  package let digest: UInt64
  package let hasLease: Bool
  /// Whether the node is about to restart in place.
  package let isRestarting: Bool
  /// The voters whose silence is to be confirmed.
  package let suspects: [MemberName]
  /// The voters that the node takes for absent.
  package let absent: [MemberName]

  package init(
    node: MemberName, run: UInt64, digest: UInt64, hasLease: Bool, isRestarting: Bool, suspects: [MemberName],
    absent: [MemberName]
  ) {
    (self.node, self.run, self.digest, self.hasLease) = (node, run, digest, hasLease)
    (self.isRestarting, self.suspects, self.absent) = (isRestarting, suspects, absent)
  }
}

/// The response to a `Renewal`. It counts only if both nodes agree on the voters.
package struct Vote: Hashable, Sendable {
  package var run: UInt64
  package var digest: UInt64
  package var isGranted = false
  /// Whether the voter is about to restart in place, with a lease that may have been extended for that.
  package var isRestarting = false
  /// The suspects that the voter has not heard from for a whole lease. It refuses their renewals for a moment.
  package var silent: [MemberName] = []
  /// The absent nodes that it has heard from, with their runs.
  package var heard: [MemberName: UInt64] = [:]
  /// The absences that it knows and the node does not.
  package var absences: [MemberName: Absence] = [:]

  package init(run: UInt64, digest: UInt64) { (self.run, self.digest) = (run, digest) }
}

/// What follows from the peers' leases on a shared store that are in force, but no longer renewed.
package struct SilentLeases: Sendable {
  /// The processes that forfeit their runners.
  package private(set) var sessions: [Int64] = []
  /// The nodes that have no other process.
  package private(set) var nodes: Set<NodeName> = []
  /// When each long lease ends that has missed a renewal.
  private var ends: [NodeName: Timestamp] = [:]

  package init() {}

  /// - Parameter forfeiting: those of `leases` whose holders lose their runners.
  package init(_ leases: [PeerLease], forfeiting: [PeerLease], me: NodeName, at now: Timestamp) {
    sessions = forfeiting.map(\.session)
    nodes = Set(forfeiting.map(\.node)).subtracting(leases.filter { !forfeiting.contains($0) }.map(\.node) + [me])
    for lease in leases where lease.length > PeerLease.silenceLimit && lease.silence > PeerLease.longestRenewalInterval
    {
      let end = now.milliseconds + Int64((lease.length - lease.silence) / .milliseconds(1))
      ends[lease.node] = Timestamp(milliseconds: (end / 1000 + 1) * 1000)
    }
  }

  /// Tells an operator what waits for the lease of a node that is down; `nil` if nothing does.
  package func wait(for node: NodeName) -> String? {
    ends[node].map {
      "its own jobs and the starts of unpinned `nodes: one` services wait until its lease ends at \($0); "
        + "if its machine is off, `cluster forget \(node) --dead` ends it now"
    }
  }
}

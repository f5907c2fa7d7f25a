import JSONRPC

/// What the failure of a node costs, and whether the store suits the cluster's size, in words for an operator.
package struct FailoverAdvice: Sendable {
  private let isStoreShared: Bool
  private let nodes: Int

  /// With SQLite, every new job and every list calls all members, so their cost grows with the cluster.
  private static let mostSQLiteNodes = 10
  private static let command = "`hero-supervisor store move --postgres URL`"

  /// - Parameter nodes: the members that have not left.
  package init(isStoreShared: Bool, nodes: Int) { (self.isStoreShared, self.nodes) = (isStoreShared, nodes) }

  package var summary: String {
    switch (isStoreShared, nodes > 1) {
    case (true, true): "Jobs fail over: if a node fails, its peers run its jobs."
    case (true, false): "Jobs fail over once another node has joined."
    case (false, true):
      "Jobs do not fail over: all jobs of a failed node's queues wait for it. To change that, run \(Self.command)."
    case (false, false):
      "Jobs do not fail over: they wait while this node is down. To change that, add nodes and run \(Self.command)."
    }
  }

  /// `nil` unless the cluster is too large for its store.
  package var sizeWarning: String? {
    guard !isStoreShared, nodes > Self.mostSQLiteNodes else { return nil }
    return "Use PostgreSQL above \(Self.mostSQLiteNodes) nodes: with SQLite, each new job and list calls all \(nodes)."
  }

  var json: JSON {
    [
      "jobs": .bool(isStoreShared && nodes > 1), "summary": .string(summary),
      "size_warning": sizeWarning.map(JSON.string) ?? JSON.null,
    ]
  }
}

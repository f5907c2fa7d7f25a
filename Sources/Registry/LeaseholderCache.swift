import Synchronization

/// Remembers briefly which nodes hold a lease on the shared store, so that checking many schedules takes one query.
package final class LeaseholderCache: Sendable {
  private let latest = Mutex<(nodes: Set<NodeName>, until: ContinuousClock.Instant)?>(nil)

  /// Returns `false` if the store is not shared or cannot be read.
  package func contains(_ node: NodeName, in store: any FullJobStore) async -> Bool {
    await all(in: store).contains(node)
  }

  /// Returns none if the store is not shared or cannot be read.
  package func all(in store: any FullJobStore) async -> Set<NodeName> {
    if let known = latest.withLock({ $0 }), known.until > .now { return known.nodes }
    let nodes = (try? await store.leaseholders()) ?? []
    latest.withLock { $0 = (nodes, ContinuousClock.now + .milliseconds(400)) }
    return nodes
  }
}

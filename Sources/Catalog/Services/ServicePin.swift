import JobModel

/// The node to which a `one` service is tied, and those to which it was.
///
/// A pinned copy needs no lease, so only its own node can tell that it has stopped.
package struct ServicePin: Hashable, Sendable {
  package var node: NodeName?
  /// Random for each change of `node`; 0 if the service was never pinned.
  package var id = 0
  /// The nodes that may have run a pinned copy at the last change, sorted.
  package var formerNodes: [NodeName] = []

  package init() {}

  package mutating func move(to new: NodeName?, site: ServiceSite, id: Int = .random(in: 1..<1 << 53)) {
    guard new != node else { return }
    let former = Set(unconfirmedNodes(site) + (node.map { [$0] } ?? []))
    (node, self.id, formerNodes) = (new, id, former.filter { $0 != new }.sorted())
  }

  /// The nodes that must confirm their stop before another starts the service.
  package func unconfirmedNodes(_ site: ServiceSite) -> [NodeName] { site.pinID == id ? [] : formerNodes }

  /// Whether a node may start the service without querying anyone, since it has done so under this pin before.
  package func isHeld(by candidate: NodeName, _ site: ServiceSite) -> Bool {
    node == candidate && site.node == candidate && site.pinID == id
  }
}

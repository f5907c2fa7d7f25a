/// One run of a node, as the holder of leases.
package struct NodeRun: Hashable, Sendable {
  package let node: NodeName
  /// Where it listens for peers. Only one process can listen there, so another run at this address means that this one
  /// is gone.
  package let address: String
  /// Drawn at random when the process starts.
  package let number: UInt64

  package init(node: NodeName, address: String, number: UInt64) {
    self.node = node
    self.address = address
    self.number = number
  }

  /// The encoding within `JobLease.text`. No name contains a tab, so it cannot be taken for a worker's name.
  var text: String { "\(node)\t\(address)\t\(String(number, radix: 16))" }

  init?(text: String) {
    let parts = text.fields(separatedBy: "\t")
    guard parts.count == 3, let number = UInt64(parts[2], radix: 16) else { return nil }
    self.init(node: NodeName(trusted: parts[0]), address: parts[1], number: number)
  }
}

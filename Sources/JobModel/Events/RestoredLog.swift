/// Names the event log in which a shared store keeps the undelivered webhook messages of an imported node. The node's
/// own name cannot serve, because a node of that name may be writing its log.
package enum RestoredLog {
  package static let prefix = "(restored "

  /// Returns the same name for each import of one export.
  package static func name(of node: NodeName, exportedAt time: Timestamp) -> NodeName {
    var name = "\(prefix)\(time.milliseconds))\(node)"
    while name.utf8.count > NodeName.maximumBytes { name.unicodeScalars.removeLast() }
    return NodeName(trusted: name)
  }

  /// Returns the node that first logged the events of `log`, whose name is part of their message ids.
  package static func origin(of log: NodeName) -> NodeName {
    let bytes = log.rawValue.utf8
    guard bytes.starts(with: prefix.utf8), let end = bytes.firstIndex(of: UInt8(ascii: ")")) else { return log }
    return NodeName(trusted: String(decoding: bytes[end...].dropFirst(), as: UTF8.self))
  }
}

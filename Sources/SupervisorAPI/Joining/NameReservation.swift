import Cluster
import ExactText
import Gossip
import Supervisor

/// Holds a node's name from its join until its first start, after which the member list holds it.
///
/// The body identifies the joiner, which may repeat its call. This only gives an early error: if two nodes get one name
/// anyway, the handshake stops the second.
package enum NameReservation {
  package static let kind = RecordKind.nameReservation
  private static let milliseconds: UInt64 = 3_600_000
  static let rule = RecordRule(droppedAt: { $0.version + milliseconds })

  /// Whether `record` keeps the name from the joiner `claim`.
  static func blocks(_ record: Record?, _ claim: [UInt8]) -> Bool {
    guard let record, !record.isRemoved else { return false }
    return record.body != claim && GossipNode.date < record.version + milliseconds
  }

  /// Ends the reservation of a node that has become a member. If that fails, it expires.
  package static func release(_ node: NodeName, in records: RecordKeeper) async {
    let subject = Record.Subject(kind: kind, name: ExactText(node.rawValue))
    guard await records.record(kind, node.rawValue)?.isRemoved == false else { return }
    _ = try? await records.change(subject) { (_, _) throws(Never) in .remove(body: []) }
  }
}

import Cluster
import ExactText
import Gossip
import Supervisor

/// Holds a node's name, and `@` with its address, from its join until it is in the member list.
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
    guard let own = await records.record(kind, node.rawValue), !own.isRemoved else { return }
    let addresses = await records.records.filter {
      $0.kind == kind && $0.body == own.body && $0.name.rawValue.hasPrefix("@")
    }
    let subjects = [own.subject] + addresses.map(\.subject)
    _ = try? await records.change(each: subjects) { (_, _, _) throws(Never) in .remove(body: []) }
  }
}

import Cluster
import ExactText
import Gossip

/// What a node held when it stopped. It is a replicated record, since the node cannot be asked afterwards.
package struct Departure: Hashable, Sendable {
  package static let kind = RecordKind.departure

  /// Identifies the run of the node that it describes (`MemberProfile.startedAt`).
  package let run: UInt64
  package let holdings: NodeHoldings
  /// The last position of its event log.
  package let logEnd: Int64
  package let isDecommissioned: Bool

  package init(run: UInt64, holdings: NodeHoldings, logEnd: Int64, isDecommissioned: Bool) {
    (self.run, self.holdings, self.logEnd, self.isDecommissioned) = (run, holdings, logEnd, isDecommissioned)
  }

  package static func subject(of node: NodeName) -> Record.Subject {
    Record.Subject(kind: kind, name: ExactText(node.rawValue))
  }
}

extension Departure: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(run)
    writer.add(holdings)
    writer.addInteger(logEnd)
    writer.add(isDecommissioned)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      run: try reader.value(), holdings: try reader.value(), logEnd: try reader.integer(),
      isDecommissioned: try reader.value())
  }
}

extension ClusterNode {
  /// Returns how a node's latest run ended; `nil` if it still runs, or has crashed.
  package func departure(of node: NodeName) async -> Departure? {
    guard let record = await record(Departure.subject(of: node)), let departure = try? Departure(wireBytes: record.body)
    else { return nil }
    guard let member = await member(node.member) else { return departure }
    return !member.isPresent && member.profile.startedAt == departure.run ? departure : nil
  }
}

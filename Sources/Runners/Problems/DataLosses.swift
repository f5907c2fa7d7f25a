import Cluster

/// Data that a node has given up in order to keep working.
package struct DataLoss: Equatable, Sendable {
  package enum Kind: String, Sendable {
    /// Finished jobs that were deleted for space.
    case history
    /// Lines that are missing from `log.output_file`.
    case output
    /// Lines that are missing from `log.audit_file`.
    case audit
  }

  package let node: NodeName
  package let kind: Kind
  package fileprivate(set) var count: Int
  package let since: Timestamp
  /// That of the latest loss.
  package fileprivate(set) var reason: String
}

/// Sums a node's losses of each kind, until none has followed for a day.
package struct DataLosses: Sendable {
  private static let reportingTime = Duration.seconds(86_400)

  private var entries: [DataLoss.Kind: (loss: DataLoss, latest: ContinuousClock.Instant)] = [:]
  private var totals: [DataLoss.Kind: Int] = [:]

  package init() {}

  package mutating func add(
    _ count: Int, of kind: DataLoss.Kind, on node: NodeName, reason: String, at now: ContinuousClock.Instant = .now
  ) {
    guard count > 0 else { return }
    totals[kind, default: 0] += count
    var loss =
      recent(at: now).first { $0.kind == kind } ?? DataLoss(node: node, kind: kind, count: 0, since: .now, reason: "")
    (loss.count, loss.reason) = (loss.count + count, reason)
    entries[kind] = (loss, now)
  }

  /// All that were added since the node started.
  package func total(of kind: DataLoss.Kind) -> Int { totals[kind] ?? 0 }

  package func recent(at now: ContinuousClock.Instant = .now) -> [DataLoss] {
    entries.values.filter { now - $0.latest < Self.reportingTime }.map(\.loss)
      .sorted { $0.kind.rawValue < $1.kind.rawValue }
  }
}

extension DataLoss: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: node, kind.rawValue, count, since, reason) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    node = try reader.value()
    guard let known = Kind(rawValue: try reader.value()) else { throw MalformedWire("unknown kind of loss") }
    kind = known
    (count, since, reason) = try reader.values()
  }
}

import Cluster
import ExactText

/// Where the next page of the cluster's events begins: a position for each node that was asked.
struct ClusterCursor: Sendable {
  private var positions: [NodeName: String] = [:]
  /// The time at which the first page was read.
  var start: Timestamp?

  /// - Throws: `invalidCursor`.
  init(_ text: String?) throws(SupervisorError) {
    guard let text else { return }
    guard let bytes = [UInt8](hexadecimal: text), let fields = try? [String](wireBytes: bytes), !fields.isEmpty,
      fields.count.isMultiple(of: 2)
    else {
      throw .store(.invalidCursor(text))
    }
    // The fields are pairs of node name and position. The pair with an empty name holds `start`.
    for index in stride(from: 0, to: fields.count, by: 2) {
      if fields[index].isEmpty, let milliseconds = Int64(fields[index + 1]) {
        guard Timestamp.cursorMilliseconds.contains(milliseconds) else { throw .store(.invalidCursor(text)) }
        start = Timestamp(milliseconds: milliseconds)
        continue
      }
      guard let node = try? NodeName(fields[index]) else { throw .store(.invalidCursor(text)) }
      positions[node] = fields[index + 1]
    }
  }

  /// The encoded cursor. Hexadecimal, so that clients never need to escape it.
  var text: String {
    let fields =
      (start.map { ["", "\($0.milliseconds)"] } ?? [])
      + positions.sorted { $0.key < $1.key }.flatMap { [$0.key.rawValue, $0.value] }
    return fields.wireBytes.hexadecimal
  }

  /// The nodes that have a position.
  var nodes: [NodeName] { Array(positions.keys) }

  subscript(node: NodeName) -> String? {
    get { positions[node] }
    set { positions[node] = newValue }
  }

  // MARK: Positions in logs

  /// The read position in a node's log; 0 if unknown.
  func position(in node: NodeName) -> Int64 { positions[node].flatMap { Int64($0) } ?? 0 }

  /// Whether this cursor is at or past `other` in every log that `other` covers.
  func isAtOrPast(_ other: ClusterCursor) -> Bool {
    other.positions.keys.allSatisfy { positions[$0] != nil && position(in: $0) >= other.position(in: $0) }
  }

  /// Advances each position to that of `other`, where `other` is ahead.
  mutating func advance(to other: ClusterCursor) {
    for (node, position) in other.positions where other.position(in: node) > self.position(in: node) {
      positions[node] = position
    }
  }
}

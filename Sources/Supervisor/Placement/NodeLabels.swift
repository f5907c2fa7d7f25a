import ExactText
import Gossip
import Synchronization

/// The labels that a node advertises for runner placement: `gpu`, `arch=arm64`.
public struct NodeLabels: Hashable, Sendable {
  private let values: [ExactText: ExactText]

  /// Parses labels of the form `key` or `key=value`. If a key repeats, the last value wins.
  public init(_ labels: [String] = []) {
    let pairs = labels.map { label in
      let parts = label.utf8.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        .map { ExactText(String(Substring($0))) }
      return (parts[0], parts.count == 2 ? parts[1] : "")
    }
    values = Dictionary(pairs, uniquingKeysWith: { $1 })
  }

  /// The value for a key; empty for a label that is only a key.
  subscript(key: ExactText) -> ExactText? { values[key] }

  /// The labels as sorted `key` or `key=value` strings.
  public var list: [String] {
    values.map { $0.value.rawValue.isEmpty ? $0.key.rawValue : "\($0.key)=\($0.value)" }.sorted()
  }

  /// Returns whether `text` is a single valid label.
  public static func isLabel(_ text: String) -> Bool {
    NodeTerm(text).map { !$0.isNegated } ?? false
  }
}

/// A runner's condition on one node label: `gpu`, `!gpu`, `arch=arm64`, `zone!=east`.
public struct NodeTerm: Hashable, Sendable {
  let key: ExactText
  /// The value to match; `nil` matches any value.
  let value: ExactText?
  let isNegated: Bool

  private static let validByteCounts = 1...64

  /// Parses a term; returns `nil` if it is malformed. Key and value have 1 to 64 bytes each.
  public init?(_ text: String) {
    var rest = Array(text.utf8)[...]
    var isNegated = rest.first == UInt8(ascii: "!")
    if isNegated { rest.removeFirst() }
    let parts = rest.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
    guard var key = parts.first else { return nil }
    if parts.count == 2, key.last == UInt8(ascii: "!") {
      if isNegated { return nil }
      isNegated = true
      key.removeLast()
    }
    let isValidKey = key.allSatisfy { byte in
      switch byte {
      case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: "."),
        UInt8(ascii: "/"):
        true
      default: false
      }
    }
    guard isValidKey, Self.validByteCounts.contains(key.count) else { return nil }
    if parts.count == 2 {
      guard Self.validByteCounts.contains(parts[1].count),
        parts[1].allSatisfy({ $0 >= 0x20 && $0 != 0x7F && $0 != UInt8(ascii: ",") })
      else { return nil }
    }
    self.key = ExactText(String(decoding: key, as: UTF8.self))
    value = parts.count == 2 ? ExactText(String(decoding: parts[1], as: UTF8.self)) : nil
    self.isNegated = isNegated
  }

  /// The term in the syntax that `init(_:)` parses.
  public var text: String {
    guard let value else { return isNegated ? "!\(key)" : "\(key)" }
    return "\(key)\(isNegated ? "!=" : "=")\(value)"
  }

  func isMet(by labels: NodeLabels) -> Bool {
    let matches = value.map { labels[key] == $0 } ?? (labels[key] != nil)
    return matches != isNegated
  }
}

/// A runner's placement constraints on node labels.
public struct NodeDemand: Hashable, Sendable {
  /// Terms that the node must all satisfy; otherwise the runner starts no jobs.
  public var required: [NodeTerm] = []
  /// Optional terms. Placement picks among the nodes that satisfy the most.
  public var preferred: [NodeTerm] = []

  /// Creates a demand that every node satisfies.
  public init() {}

  var isEmpty: Bool { required.isEmpty && preferred.isEmpty }
  /// The required terms, comma-separated for messages.
  var text: String { required.map(\.text).joined(separator: ", ") }

  func isMet(by labels: NodeLabels) -> Bool { required.allSatisfy { $0.isMet(by: labels) } }

  mutating func add(_ other: NodeDemand) {
    required += other.required
    preferred += other.preferred
  }
}

/// A thread-safe cache of all nodes' labels, fed by replicated records.
public final class LabelDirectory: Sendable {
  /// The kind of the label records; there is one record per node.
  public static let kind = RecordKind(rawValue: 7)
  /// Keeps tombstones for 30 days.
  public static let rule = RecordRule(droppedAt: { $0.isRemoved ? $0.version + 30 * 24 * 3_600_000 : nil })

  private struct State {
    var labels: [MemberName: NodeLabels] = [:]
    var observer: (@Sendable (MemberName, NodeLabels) -> Void)?
  }
  // A lock, because records are first read outside of the loop.
  private let state = Mutex(State())

  /// Creates an empty directory.
  public init() {}

  /// The labels of a node; empty if none are known.
  public subscript(node: NodeName) -> NodeLabels { state.withLock { $0.labels[node.member] } ?? NodeLabels() }

  /// Encodes labels as a record body, one per line.
  public static func body(_ labels: NodeLabels) -> [UInt8] { Array(labels.list.joined(separator: "\n").utf8) }

  /// Applies a label record and notifies the observer. Ignores records of other kinds.
  public func learn(_ record: Record) {
    guard record.kind == Self.kind else { return }
    let text = record.isRemoved ? "" : String(decoding: record.body, as: UTF8.self)
    let labels = NodeLabels(text.utf8.split(separator: UInt8(ascii: "\n")).map { String(Substring($0)) })
    let name = MemberName(record.name.rawValue)
    let observer = state.withLock { state in
      state.labels[name] = labels
      return state.observer
    }
    observer?(name, labels)
  }

  /// Calls `observer` now for every known node, and again after each change.
  func observe(_ observer: @escaping @Sendable (MemberName, NodeLabels) -> Void) {
    let known = state.withLock { state in
      state.observer = observer
      return state.labels
    }
    for (node, labels) in known { observer(node, labels) }
  }
}

import ExactText

/// The labels that a node advertises for runner placement: `gpu`, `arch=arm64`.
public struct NodeLabels: Hashable, Sendable {
  private let values: [ExactText: ExactText]
  /// All that the node has for jobs.
  package var resources = ResourceAmounts()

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
  package subscript(key: ExactText) -> ExactText? { values[key] }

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
  package let key: ExactText
  /// The value to match; `nil` matches any value.
  package let value: ExactText?
  let isNegated: Bool

  private static let validByteCounts = 1...64

  /// Parses a term; returns `nil` if it is malformed. Key and value have 1 to 64 bytes each.
  public init?(_ text: String) {
    guard text.utf8.count <= 2 * Self.validByteCounts.upperBound + 2 else { return nil }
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

  package func isMet(by labels: NodeLabels) -> Bool {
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
  /// The resources that the node must have.
  package var size = ResourceAmounts()

  /// Creates a demand that every node satisfies.
  public init() {}

  package var isEmpty: Bool { required.isEmpty && preferred.isEmpty && size.isEmpty }
  /// The requirements, comma-separated for messages.
  package var text: String { (required.map(\.text) + (size.isEmpty ? [] : [size.description])).joined(separator: ", ") }

  package func isMet(by labels: NodeLabels) -> Bool {
    size.fits(in: labels.resources) && required.allSatisfy { $0.isMet(by: labels) }
  }

  package mutating func add(_ other: NodeDemand) {
    required += other.required
    preferred += other.preferred
    size = size.union(other.size)
  }
}

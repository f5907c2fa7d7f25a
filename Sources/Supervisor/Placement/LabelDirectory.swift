import Gossip
import Synchronization

/// A thread-safe cache of all nodes' labels, fed by replicated records.
public final class LabelDirectory: Sendable {
  /// The kind of the label records; there is one record per node.
  public static let kind = RecordKind.labels
  /// Keeps tombstones for 30 days.
  public static let rule = RecordRule.standard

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

  /// The labels of every known node, including those that are down.
  var all: [NodeLabels] { state.withLock { Array($0.labels.values) } }

  /// Encodes labels as a record body, one per line.
  public static func body(_ labels: NodeLabels) -> [UInt8] { Array(labels.list.joined(separator: "\n").utf8) }

  /// Applies a record of a node's labels or resources, and notifies the observer. Ignores records of other kinds.
  public func learn(_ record: Record) {
    guard record.kind == Self.kind || record.kind == .nodeResources else { return }
    let text = record.isRemoved ? "" : String(decoding: record.body, as: UTF8.self)
    let name = MemberName(record.name.rawValue)
    let known = state.withLock { $0.labels[name] } ?? NodeLabels()
    var labels = record.kind == Self.kind ? NodeLabels(text.fields(separatedBy: "\n")) : known
    labels.resources = record.kind == Self.kind ? known.resources : ResourceAmounts(stored: text)
    let observer = state.withLock { [labels] state in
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

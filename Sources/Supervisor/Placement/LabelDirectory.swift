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

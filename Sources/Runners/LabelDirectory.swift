import Gossip
import Synchronization

/// A thread-safe cache of all nodes' labels, fed by replicated records.
public final class LabelDirectory: Sendable {
  /// The kind of the label records; there is one record per node.
  public static let kind = RecordKind.labels
  /// Keeps tombstones for 30 days.
  public static let rule = RecordRule.standard

  private let labels = RecordCache<NodeLabels>(of: [LabelDirectory.kind, .nodeResources]) { labels, record in
    let text = record.isRemoved ? "" : String(decoding: record.body, as: UTF8.self)
    let known = labels ?? NodeLabels()
    labels = record.kind == .nodeResources ? known : NodeLabels(text.fields(separatedBy: "\n"))
    labels?.resources = record.kind == .nodeResources ? ResourceAmounts(stored: text) : known.resources
  }
  private let observer = Mutex<(@Sendable (MemberName, NodeLabels) -> Void)?>(nil)

  /// Creates an empty directory.
  public init() {}

  /// The labels of a node; empty if none are known.
  public subscript(node: NodeName) -> NodeLabels { labels[node.rawValue] ?? NodeLabels() }

  /// The labels of every known node, including those that are down.
  var all: [NodeLabels] { Array(labels.all.values) }

  /// Encodes labels as a record body, one per line.
  public static func body(_ labels: NodeLabels) -> [UInt8] { Array(labels.list.joined(separator: "\n").utf8) }

  /// Applies a record of a node's labels or resources, and notifies the observer. Ignores records of other kinds.
  public func learn(_ record: Record) {
    guard labels.learn(record), let new = labels[record.name.rawValue] else { return }
    observer.withLock { $0 }?(MemberName(record.name.rawValue), new)
  }

  /// Like `learn`, but keeps the labels in a former member's tombstone, so that they apply as soon as it returns.
  package func remember(_ record: Record) {
    guard record.isRemoved else { return learn(record) }
    learn(
      Record(kind: record.kind, name: record.name, version: record.version, author: record.author, body: record.body))
  }

  /// Drops the labels of a former member, once their record has expired.
  package func forget(_ record: Record) { labels.forget(record) }

  /// Calls `observer` now for every known node, and again after each change.
  package func observe(_ observer: @escaping @Sendable (MemberName, NodeLabels) -> Void) {
    self.observer.withLock { $0 = observer }
    for (node, known) in labels.all { observer(MemberName(node.rawValue), known) }
  }
}

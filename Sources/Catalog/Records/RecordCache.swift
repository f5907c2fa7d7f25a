import ExactText
import Gossip
import Synchronization

/// The parsed values of replicated records, by record name.
package final class RecordCache<Value: Sendable>: Sendable {
  private let kinds: [RecordKind]
  private let update: @Sendable (inout Value?, Record) -> Void
  // Needs a lock: at startup, `RecordKeeper` reads the records on disk outside the event loop.
  private let state = Mutex<[ExactText: Value]>([:])

  /// Keeps one value for the records that share a name.
  /// - Parameter update: also gets removals.
  package init(of kinds: [RecordKind], update: @escaping @Sendable (inout Value?, Record) -> Void) {
    self.kinds = kinds
    self.update = update
  }

  /// Keeps a value for each record that is not removed.
  /// - Parameter parse: returns `nil` if it cannot read the record.
  package convenience init(_ kind: RecordKind, parse: @escaping @Sendable (Record) -> Value?) {
    self.init(of: [kind]) { value, record in value = record.isRemoved ? nil : parse(record) }
  }

  package subscript(name: String) -> Value? { state.withLock { $0[ExactText(name)] } }

  package var all: [ExactText: Value] { state.withLock { $0 } }

  /// Applies a record, and returns whether it is of this cache's kinds.
  @discardableResult
  package func learn(_ record: Record) -> Bool {
    guard kinds.contains(record.kind) else { return false }
    state.withLock { update(&$0[record.name], record) }
    return true
  }

  /// Drops the value of a record that has expired.
  package func forget(_ record: Record) {
    if kinds.contains(record.kind) { state.withLock { $0[record.name] = nil } }
  }
}

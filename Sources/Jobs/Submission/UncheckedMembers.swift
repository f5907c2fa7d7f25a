import JobModel
import Synchronization

/// Collects the members that could not be asked about the ids and unique keys of the current task's jobs.
final class UncheckedMembers: Sendable {
  @TaskLocal private static var current: UncheckedMembers?
  private let members = Mutex<Set<NodeName>>([])

  /// Whether the current task's caller wants to know them.
  static var areWanted: Bool { current != nil }

  static func note(_ nodes: some Collection<NodeName> & Sendable) {
    if !nodes.isEmpty { current?.members.withLock { $0.formUnion(nodes) } }
  }

  /// Returns the value of `body`, and the members that were noted while it ran.
  static func collect<Value>(during body: () async -> Value) async -> (value: Value, unchecked: [NodeName]) {
    let collector = UncheckedMembers()
    let value = await $current.withValue(collector) { await body() }
    return (value, collector.members.withLock { $0.isEmpty ? [] : $0.sorted() })
  }
}

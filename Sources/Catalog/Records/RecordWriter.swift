import Cluster
import ExactText
import Gossip
import JSONRPC

/// Changes records for a caller. A change returns once it is durable and known to all reachable peers.
package struct RecordWriter: Sendable {
  let keeper: RecordKeeper?

  package init(_ keeper: RecordKeeper?) { self.keeper = keeper }

  /// - Parameter decide: computes the change from the current record and the map of all records. Its error is rethrown.
  package func change(
    _ kind: RecordKind, _ name: String,
    _ decide: @escaping @Sendable (Record?, RecordMap) throws(JSONRPCError) -> RecordKeeper.Change?
  ) async throws(JSONRPCError) {
    try await change([kind], each: [ExactText(name)]) { (_, known, all) throws(JSONRPCError) in try decide(known, all) }
  }

  /// Changes the records of these kinds and names in one write.
  package func change(
    _ kinds: [RecordKind], each names: [ExactText],
    _ decide: @escaping @Sendable (Record.Subject, Record?, RecordMap) throws(JSONRPCError) -> RecordKeeper.Change?
  ) async throws(JSONRPCError) {
    if names.isEmpty { return }
    guard let keeper else { throw .wrongState("This node keeps no records", data: [:]) }
    let subjects = kinds.flatMap { kind in names.map { Record.Subject(kind: kind, name: $0) } }
    let result: Result<[Record], JSONRPCError>
    do throws(RecordsUnwritable) { result = try await keeper.change(each: subjects, decide) } catch {
      throw .unavailable("the change cannot be saved: \(error.reason)", retryAfterMilliseconds: 1000)
    }
    _ = try result.get()
  }

  /// Removes those of the records that exist.
  package func remove(_ kinds: [RecordKind], each names: [ExactText]) async throws(JSONRPCError) {
    try await change(kinds, each: names) { (_, known, _) throws(JSONRPCError) in
      known?.isRemoved == false ? .remove(body: []) : nil
    }
  }

  /// Removes a definition that its directory lacks, because its record cannot be read. It may be any runner's.
  /// - Parameter kinds: the definition's kind, followed by those of its notes.
  /// - Returns: whether there was one that the key may remove.
  func removeUnreadable(_ kinds: [RecordKind], _ name: String, _ access: any CatalogAccess)
    async throws(JSONRPCError) -> Bool
  {
    guard access.allowsAllRunners, await keeper?.record(kinds[0], name)?.isRemoved == false else { return false }
    try await remove(kinds, each: [ExactText(name)])
    return true
  }
}

extension Record {
  /// The body as text; `nil` for a tombstone.
  var text: String? { isRemoved ? nil : String(decoding: body, as: UTF8.self) }
}

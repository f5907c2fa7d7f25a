import Cluster
import ExactText
import Gossip
import JSONRPC

// Cluster-wide changes. Keys, schedules and runner settings are replicated records.

extension SupervisorAPI {
  /// Changes a record. Returns once the change is on this node's disk and known to all reachable peers.
  /// - Parameter decide: computes the change from the current record and the map of all records. Its error is rethrown.
  func changeRecord(
    _ kind: RecordKind, _ name: String,
    _ decide: @escaping @Sendable (Record?, RecordMap) throws(JSONRPCError) -> RecordKeeper.Change?
  ) async throws(JSONRPCError) {
    try await changeRecords([Record.Subject(kind: kind, name: ExactText(name))]) {
      (_, known, all) throws(JSONRPCError) in try decide(known, all)
    }
  }

  /// Like `changeRecord`, for several records in one write.
  func changeRecords(
    _ subjects: [Record.Subject],
    _ decide: @escaping @Sendable (Record.Subject, Record?, RecordMap) throws(JSONRPCError) -> RecordKeeper.Change?
  ) async throws(JSONRPCError) {
    guard let records else { throw .wrongState("This node keeps no records", data: [:]) }
    let result: Result<[Record], JSONRPCError>
    do throws(RecordsUnwritable) {
      result = try await records.change(each: subjects, decide)
    } catch {
      throw .unavailable(
        "the change cannot be saved: \(error.reason)", retryAfterMilliseconds: 1000)
    }
    _ = try result.get()
  }

  /// Removes a record if it exists.
  func removeRecord(_ kind: RecordKind, _ name: String) async throws(JSONRPCError) {
    try await changeRecord(kind, name) { (known, _) throws(JSONRPCError) in
      known?.isRemoved == false ? .remove(body: []) : nil
    }
  }
}

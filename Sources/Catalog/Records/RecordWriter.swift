import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Changes records for a caller. A change returns once it is durable and known to all reachable peers.
package struct RecordWriter: Sendable {
  let keeper: RecordKeeper?
  /// A record that is read with each change, and the condition without which the change is refused for now.
  var fence: (subject: Record.Subject, holds: @Sendable (Record?) -> Bool)?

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
    let subjects =
      [fence?.subject].compactMap(\.self) + kinds.flatMap { kind in names.map { Record.Subject(kind: kind, name: $0) } }
    let result: Result<[Record], JSONRPCError>
    do throws(RecordsUnwritable) {
      result = try await keeper.change(each: subjects) { [fence] (subject, known, all) throws(JSONRPCError) in
        guard let fence else { return try decide(subject, known, all) }
        guard fence.holds(all[fence.subject]) else {
          throw .unavailable("another node has taken the deployment over", retryAfterMilliseconds: 100)
        }
        return subject == fence.subject ? nil : try decide(subject, known, all)
      }
    } catch {
      if let minority = error.minority {
        let effect = minority.isInEffect ? "the change is in effect here, but " : ""
        throw .unreachable(
          minority.missing.map { NodeName(trusted: $0.rawValue) }, effect + SupervisorError.noMajorityReason,
          outcome: minority.isInEffect ? "unknown" : "not_done")
      }
      throw .unavailable("the change cannot be saved: \(error.reason)", retryAfterMilliseconds: 1000)
    }
    _ = try result.get()
  }

  /// The oldest release that may use this node's data.
  package var oldestRelease: String {
    get async { ClusterVersions.oldestRelease(floor: await keeper?.protocolFloor ?? 0) }
  }

  /// Call this before storing something that the previous release would misread, with or without a cluster. It throws
  /// while a member runs that release, and otherwise ends the way back to it.
  package func require(_ feature: ClusterFeature, of host: any CatalogHost) async throws(SupervisorError) {
    guard let keeper, await keeper.protocolFloor < feature.version else { return }
    try host.requireJoined()
    let older = try await host.members(lacking: feature)
    guard older.isEmpty else {
      let names = older.map { "\($0.name) (\($0.profile.version))" }.joined(separator: ", ")
      let shortcut = older.allSatisfy(\.isPresent) ? "" : " (`cluster forget --gone` forgets all that are down)"
      throw .nodeUnavailable(
        nil, "\(feature) is not supported by \(names); upgrade or forget these members first\(shortcut)")
    }
    do throws(RecordsUnwritable) { try await keeper.raiseProtocolFloor(to: feature.version) } catch {
      throw .store(.unavailable("cannot write to disk: \(error.reason)"))
    }
  }

  /// Like `require`, for a feature that work can do without: returns false while a member lacks it.
  package func adopts(_ feature: ClusterFeature, of host: any CatalogHost) async throws(SupervisorError) -> Bool {
    guard try await mayAdopt(feature, of: host) else { return false }
    try await require(feature, of: host)
    return true
  }

  /// What `adopts` would return, for a plan. It changes nothing.
  package func mayAdopt(_ feature: ClusterFeature, of host: any CatalogHost) async throws(SupervisorError) -> Bool {
    guard let keeper, await keeper.protocolFloor < feature.version else { return true }
    try host.requireJoined()
    return try await host.members(lacking: feature).isEmpty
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

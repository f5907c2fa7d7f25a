import Cluster
import EventLoop
import Gossip
import NodeSettings
import PostgresJobStore
import Supervisor
import SupervisorAPI

extension MovableStore {
  /// Merges records as peers do: the later version stays. A revocation is later than its key, so none is undone.
  /// - Parameter pauses: whether to add the `RestoreHold`.
  /// - Returns: how many of `records` were stored, those of which the store has a later version, and all of the store's.
  func merge(
    _ records: [Record], pauses: Bool, _ configuration: NodeConfiguration
  ) async throws(JobStoreError) -> (stored: Int, outdated: [Record], all: [Record]) {
    let (rules, file) = (SupervisorAPI.recordRules, NodeFiles.recordFile(configuration))
    let present: [Record]
    switch self {
    case .postgres(let store): present = try await store.allRecords()
    case .sqlite:
      do throws(RecordsUnreadable) { present = try file.read() } catch {
        throw .unavailable("cannot read \(error.path): \(error.reason)")
      }
    }
    var map = RecordMap(rules: rules)
    for record in present { _ = map.merge(record, date: 0) }
    var changes = records.filter { map.merge($0, date: 0) }
    if let excess = records.first(where: { map[$0.subject] == nil }) {
      throw .unavailable("the store cannot hold more records of kind \(excess.kind.rawValue)")
    }
    // Every node writes the protocol floor by itself, so it is nothing to report.
    let reported = records.filter { $0.kind != .protocolFloor }
    let outcome = (changes.count { $0.kind != .protocolFloor }, reported.filter { map[$0.subject] != $0 }, map.all)
    if pauses {
      let subject = RestoreHold.subject
      let version = max(GossipNode.date, (map[subject]?.version ?? 0) + 1)
      let hold = Record(
        kind: subject.kind, name: subject.name, version: version, author: MemberName("import"), body: [])
      _ = map.merge(hold, date: 0)
      // The hold goes first, so that no running node sees a schedule without it.
      if case .postgres(let store) = self { try await store.mergeRecords([hold], rules: rules) }
      changes.append(hold)
    }
    if changes.isEmpty { return outcome }
    switch self {
    case .sqlite:
      do throws(UVError) { try file.write(map.all) } catch {
        throw .unavailable("cannot write the records: \(error)")
      }
    case .postgres(let store):
      try await store.mergeRecords(changes, rules: rules)
      // Running nodes read the records once a second, and must know a runner's settings before they find its jobs.
      if try await store.hasOtherSessions() { try? await Task.sleep(for: .seconds(3)) }
    }
    return outcome
  }
}

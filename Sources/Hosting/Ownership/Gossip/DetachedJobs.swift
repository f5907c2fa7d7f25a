import Cluster

/// The jobs that continue on peers and remote workers while this node stops. No runner holds them any more, so they no
/// longer change here, and can move to their runner's new owner like waiting jobs.
struct DetachedJobs: NodeComponent {
  let core: NodeCore

  var mayExist: Bool { core.lifecycle.phase == .stopping }

  func contains(_ record: JobRecord) async -> Bool {
    guard record.status == .running, record.lease != nil else { return false }
    return await !local.held.contains(record.job.id)
  }

  /// Returns those of a runner.
  func ids(of runner: RunnerName) async throws(SupervisorError) -> [JobID] {
    guard mayExist else { return [] }
    let running: [JobRecord] = try await mappingStoreErrors(await core.store.all(.running, of: runner) { $0 })
    var ids: [JobID] = []
    for record in running where await contains(record) { ids.append(record.job.id) }
    return ids
  }

  /// Reads what moves with a job; `nil` if it has ended meanwhile.
  func offer(_ id: JobID, in store: any FullEmbeddedStore) async throws(JobStoreError) -> LeasedOffer? {
    let record = try await store.record(id)
    guard await contains(record) else { return nil }
    var pieces: [AttemptPiece] = [.placeholder(for: record)]
    if try await !store.needsPages(id) {
      pieces = try await store.pieces(of: id, atMost: .max)
    }
    let histories = try await store.histories([id])
    let artifacts = try await store.artifacts(of: id, attempt: record.attempt)
    let now = store.time.now
    return LeasedOffer(
      transfer: .random(), record: record, history: histories[0] ?? "", pieces: pieces, artifacts: artifacts,
      milliseconds: Int(max(0, now.milliseconds - (record.startedAt ?? now).milliseconds)))
  }
}

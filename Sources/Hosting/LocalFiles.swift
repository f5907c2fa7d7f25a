import Cluster
import EventLoop
import JobFiles
import Logging

/// The files in this node's store. With a store for each node, it copies from peers what arriving jobs need.
package struct LocalFiles: NodeComponent {
  private static let concurrentSets = 16

  package let core: NodeCore

  package func using<Value>(_ body: (any FileStore) async throws -> Value) async throws(SupervisorError) -> Value {
    do { return try await body(core.store) } catch let error as JobStoreError { throw .store(error) } catch {
      throw error as? SupervisorError ?? .files("\(error)")
    }
  }

  /// Brings the files of these jobs into this store. A job whose files no member has fails when it starts.
  package func gather(for jobs: some Sequence<Job>, from giver: NodeName? = nil) async throws(SupervisorError) {
    var seen: Set<String> = []
    var sets: [(id: String, runner: RunnerName)] = []
    for job in jobs where job.features.contains(.files) {
      for id in job.attachments.fileSets where seen.insert(id).inserted {
        sets.append((id, job.runner))
      }
    }
    // The first brings the chunks that an array's members share. The others overlap, so that they share commits.
    guard let first = sets.first else { return }
    try await gather(first.id, of: first.runner, from: giver)
    for start in stride(from: 1, to: sets.count, by: Self.concurrentSets) {
      try await withEach(Array(sets[start...].prefix(Self.concurrentSets))) { (set) async throws(SupervisorError) in
        _ = try await self.gather(set.id, of: set.runner, from: giver)
      }
    }
  }

  package func gather(for jobs: [WholeJob]) async throws(SupervisorError) {
    try await gather(for: jobs.map(\.record.job))
    for job in jobs { if let id = job.artifacts { try await gather(id, of: job.record.job.runner) } }
  }

  /// Returns whether this store has the set afterwards, and throws if that is open because a peer failed.
  @discardableResult
  package func gather(_ id: String, of runner: RunnerName, from giver: NodeName? = nil) async throws(SupervisorError)
    -> Bool
  {
    if try await using({ try await $0.retain(id, of: runner) }) { return true }
    return try await fetch(id, of: runner, from: giver) != nil
  }

  /// Like `gather`, and returns the set.
  package func gatheredSet(_ id: String, of runner: RunnerName) async throws(SupervisorError) -> FileSet? {
    if let set = try await using({ try await $0.retainedSet(id, of: runner) }) { return set }
    return try await fetch(id, of: runner, from: nil)
  }

  private func fetch(_ id: String, of runner: RunnerName, from giver: NodeName?) async throws(SupervisorError)
    -> FileSet?
  {
    guard case .embedded = core.store.kind else { return nil }
    var failure: SupervisorError?
    for peer in giver.map({ [$0] }) ?? view.ownership.peers {
      do throws(SupervisorError) {
        let set = try await peers.ask(peer, "files of runner \(runner)") { try await $0.call(Calls.fileSet, id) }
        guard let set, set.runner == runner else { continue }
        try await copy(set, from: peer)
        return set
      } catch {
        failure = error
      }
    }
    if let failure { throw failure }
    return nil
  }

  /// Leaves no chunks behind if the set turns out to be damaged.
  private func copy(_ set: FileSet, from peer: NodeName) async throws(SupervisorError) {
    let missing = try await using { try await $0.commit(set) }
    if missing.isEmpty { return }
    let places = set.files.places.once(missing)
    try await requireRoom(for: places.reduce(0) { $0 + $1.size })
    var stored: [String] = []
    do throws(SupervisorError) {
      for batch in places.batches {
        let chunks = try await peers.ask(peer, "files of runner \(set.runner)") {
          try await $0.call(Calls.chunks, (batch.map(\.name), ofSet: set.id))
        }.map(\.bytes)
        let names = await SideThreads.files.run { chunks.map(Chunk.name) }
        guard names == batch.map(\.name) else { throw .files("its files are damaged on \(peer)") }
        try await using { try await $0.put(chunks, for: set.runner) }
        stored += names
      }
    } catch {
      // After a broken link, the next try continues with them.
      if !error.isUnreachable { try? await using { [stored] in try await $0.discard(stored, of: set.runner) } }
      throw error
    }
    guard try await using({ try await $0.commit(set) }).isEmpty else {
      throw .store(.unavailable("files expired while they were copied"))
    }
  }

  /// Files may take half of what is left, so that they never fill the disk.
  private func requireRoom(for bytes: Int) async throws(SupervisorError) {
    guard let free = core.disk.volume?.free, case let room = free + (await core.store.space().reusableBytes),
      bytes > room / 2
    else { return }
    throw .files("its files have \(sizeText(bytes)), and \(node) has only \(sizeText(room)) free")
  }

  package func chunks(_ names: [String], ofSet id: String) async throws(SupervisorError) -> [WireBytes] {
    guard let chunks = try await using({ try await $0.chunks(names, ofSet: id) }) else {
      throw .files("the chunks do not belong to the job's files, or exceed \(Chunk.bytes) bytes")
    }
    return chunks.map { WireBytes($0) }
  }

  package func attach(artifacts id: String, to job: JobID, attempt: Int) async throws(SupervisorError) {
    try await using { try await $0.attach(artifacts: id, to: job, attempt: attempt) }
  }

  /// Returns the record with which a job that runs here has started.
  package func runningRecord(_ id: JobID) async -> JobRecord? {
    await local.held.holder(of: id)?.runningRecord(id)
  }

  package func state(of stored: JobRecord) async throws(SupervisorError) -> JobFileState {
    // An attempt that lost its job must not write under the number of the next one.
    let record = await runningRecord(stored.job.id) ?? stored
    // The files of an earlier attempt are not those of a skipped job.
    let (job, attempt) = (record.job, record.isSkipped ? 0 : record.attempt)
    let hasArtifacts = record.status.isFinal && !job.attachments.artifacts.isEmpty
    return JobFileState(
      node: node, runner: job.runner, status: record.status, attempt: attempt, lease: record.lease?.number,
      attachments: job.attachments,
      artifacts: hasArtifacts ? try await using { try await $0.artifacts(of: job.id, attempt: attempt) } : nil,
      returnedBytes: record.isSkipped ? nil : record.returnValue?.count)
  }

  package func sweepPeriodically() async {
    let time = local.execution.settings.uploadTime
    await core.loop.repeating("delete unused files", every: time / 6, logger: core.logger, isRetention: true) {
      // A peer with outdated records then spares them too. A full disk refuses the write, but must still be swept.
      for code in local.catalog.namedCode ?? [] where core.store.asShared != nil {
        if let id = code.files { _ = try? await using { try await $0.retain(id, of: code.runner) } }
      }
      try await sweep()
    }
  }

  /// Deletes the files that no job and no release needs. It waits until this node has the cluster's records.
  package func sweep() async throws(SupervisorError) {
    guard core.lifecycle.phase == .open, let code = local.catalog.namedCode else { return }
    let time = local.execution.settings.uploadTime
    try await using { try await $0.deleteUnusedFiles(olderThan: time, except: code.fileSets) }
  }
}

extension NodeComponent {
  package var files: LocalFiles { LocalFiles(core: core) }
}

extension SupervisorError {
  /// A lasting problem with a job's files.
  package static func files(_ reason: String) -> SupervisorError { .nodeUnavailable(nil, reason) }
}

import Cluster
import EventLoop

/// Moves the jobs that follow no runner, above all the finished ones, out of the store of a node that is being retired.
///
/// A page is durable at the receiver before it is deleted here. An interruption leaves it in both stores, and storing it
/// again has no effect.
actor JobHandover: NodeActor {
  nonisolated let core: NodeCore
  private let ownership: GossipOwnership
  private let store: any FullEmbeddedStore
  private var isSending = false
  /// The calls that are in `changing`.
  private var changes = 0
  private let turns: Waiters

  private static var pageJobs: Int { 256 }
  private static var pageBytes: Int { 4 << 20 }

  init(_ core: NodeCore, _ ownership: GossipOwnership, _ store: any FullEmbeddedStore) {
    self.core = core
    self.ownership = ownership
    self.store = store
    turns = Waiters(on: core.loop)
  }

  /// Runs a change of a finished job between two pages. Otherwise the receiver's copy would undo it.
  func changing(_ body: @Sendable () async throws -> Void) async throws {
    changes += 1
    defer {
      changes -= 1
      turns.resumeAll()
    }
    await turns.wait(while: { isSending })
    try await body()
  }

  /// Moves a page of jobs to `receiver`. Only one call may be in progress.
  /// - Returns: whether there were any.
  func sendPage(to receiver: NodeName) async throws(SupervisorError) -> Bool {
    await turns.wait(while: { changes > 0 })
    isSending = true
    defer {
      isSending = false
      turns.resumeAll()
    }
    var found = try await firstPage(of: .ended)
    if found.isEmpty, await ownership.giver.entries.isEmpty { found = try await firstPage(of: .created) }
    if found.isEmpty { return false }
    found = try await files.using { [found] in try await $0.addingArtifacts(to: found) }
    let jobs = found
    let ages = try await mappingStoreErrors(await store.ages(ofFinished: jobs.map(\.record.job.id)))
    try await ownership.names.handOver(
      jobs.map(\.record.job), to: receiver,
      copy: { () async throws(SupervisorError) in
        let ids = try await self.peers.ask(receiver, within: nil, "finished jobs") {
          try await $0.call(Calls.adoptJobs, (jobs, ages: ages))
        }
        for (job, id) in zip(jobs, ids) where job.hasPagedOutput {
          try await self.sendOutput(of: job.record.job.id, as: id, to: receiver)
        }
      },
      remove: { () async throws(SupervisorError) in try await self.remove(jobs.map(\.record), movedTo: receiver) })
    return true
  }

  /// Stores a peer's page durably. The jobs keep their ages, or retention would delete newer jobs in their place.
  /// - Returns: the ids that they have here.
  func receive(_ jobs: [WholeJob], ages: [Int]) async throws(SupervisorError) -> [JobID] {
    try await files.gather(for: jobs)
    let ids = try await zip(jobs, mappingStoreErrors(await store.adopt(jobs))).map { $1.id(of: $0) }
    try await mappingStoreErrors(await store.setAges(ages, ofFinished: ids))
    await ownership.names.announce(jobs.map(\.record.job))
    return ids
  }

  private func sendOutput(of id: JobID, as adopted: JobID, to receiver: NodeName) async throws(SupervisorError) {
    var next: PiecePlace? = .start
    while let place = next {
      let page = try await mappingStoreErrors(await store.outputPage(of: id, from: place, bytes: OutputPage.bytes))
      // If retention has deleted the job meanwhile, the copy must not pass for complete.
      if page.completes { _ = try await mappingStoreErrors(await store.record(id)) }
      try await peers.ask(receiver, "the output of job \(id)") {
        try await $0.call(Calls.adoptOutput, (page, of: adopted))
      }
      next = page.next
    }
  }

  private func firstPage(of part: ExportPart) async throws(SupervisorError) -> [WholeJob] {
    return try await mappingStoreErrors(
      await store.wholeJobs(from: ExportPosition(part), limit: Self.pageJobs, maximumBytes: Self.pageBytes)
    ).jobs
  }

  /// Deletes jobs as moved, which logs no `job.deleted` event.
  private func remove(_ records: [JobRecord], movedTo receiver: NodeName) async throws(SupervisorError) {
    let moves = records.map {
      (MovedJob(transfer: .random(), job: $0.job.id, runner: $0.job.runner, receiver: receiver), $0)
    }
    let errors = await failures(of: moves) { [store] (move) async throws(JobStoreError) in
      try await store.move(move.0, from: move.1.status, attempt: move.1.attempt)
    }
    try await mappingStoreErrors(await store.forgetMoved(moves.map(\.0.transfer)))
    // Retention may have deleted a job meanwhile.
    for case (let record, let error?) in zip(records, errors) where error != .notFound(record.job.id) {
      throw .store(error)
    }
  }
}

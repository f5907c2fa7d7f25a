import Cluster
import EventLoop
import Gossip
import JobModel
import Logging
import Queueing

/// Applies `DuplicateRule` to ids that this node and a peer both store.
///
/// A node gives up only its own job, and only while it has the id reserved and has just seen the winner. Two nodes can
/// therefore never both give way, even if the jobs change meanwhile.
package actor DuplicateResolver: NodeActor {
  package nonisolated let core: NodeCore
  private let store: any JobNameStore
  private let names: NameReservations
  private var unsettled: Set<JobID> = []
  private var isWorking = false
  /// The ids that are being decided under a reservation, and the transfers that wait for that.
  private var deciding: Set<JobID> = []
  private let decisions: Waiters
  /// Jobs that have lost while running. They keep their id in the store until the attempt ends, but calls do not find
  /// them, and so go to the winner.
  private var hidden: Set<JobID> = []

  init(_ core: NodeCore, _ store: any JobNameStore, _ names: NameReservations) {
    self.core = core
    self.store = store
    self.names = names
    decisions = Waiters(on: core.loop)
  }

  /// Call it on the loop.
  package nonisolated func hides(_ id: JobID) -> Bool { assumeIsolated { $0.hidden.contains(id) } }

  /// Settles these ids in the background.
  func settle(_ ids: [JobID]) {
    guard !ids.isEmpty else { return }
    unsettled.formUnion(ids)
    if !exchange(&isWorking, with: true) { core.tasks.start { await self.settleAll() } }
  }

  private func settleAll() async {
    defer { isWorking = false }
    while !unsettled.isEmpty, core.lifecycle.phase < .leaving {
      let ids = Array(exchange(&unsettled, with: []))
      let areSettled = await ids.concurrentMap(atOnce: 32) { (try? await self.settle($0)) == true }
      unsettled.formUnion(zip(ids, areSettled).filter { !$1 }.map(\.0))
      if !unsettled.isEmpty, (try? await core.loop.sleep(for: .milliseconds(250))) == nil { return }
    }
  }

  /// - Returns: `false` if the id must be looked at again.
  private func settle(_ id: JobID) async throws -> Bool {
    guard core.lifecycle.phase == .open else { return false }
    if hidden.contains(id), try await find(id)?.status == .running { return false }
    let reservation = await names.reserve([NameClaim(id: id)])
    deciding.insert(id)
    defer {
      names.release(reservation)
      deciding.remove(id)
      decisions.resumeAll()
    }
    let findings = reservation.findings
    guard !findings.isBusy else { return false }
    for peer in findings.nodes(with: .job, at: 0).sorted() {
      guard let other = try await peers.record(id, at: peer), let own = try await find(id) else { continue }
      // Two waiting copies of one job are merged when the transfer brings them together at their runner's owner.
      if own.job == other.job, own.isWaiting, other.isWaiting { continue }
      let winsTie = node < peer && !DuplicateRule.prefers(other, over: own)
      guard !hidden.contains(id), winsTie || DuplicateRule.prefers(own, over: other) else {
        var sets: (loser: String?, winner: String?) = (try await artifacts(of: own), nil)
        if sets.loser != nil {
          sets.winner = try await peers.ask(peer, "job \(id)") { try await $0.call(Calls.fileState, (id, of: .all)) }
            .artifacts
        }
        if own.status.isFinal, DuplicateRule.isRedundant(own, beside: other, artifacts: sets) {
          // An interrupted handover still needs this copy's output.
          let end = PiecePlace(attempt: other.attempt + 1, number: 0)
          let page = try await peers.ask(peer, "job \(id)") { try await $0.call(Calls.outputPage, (of: id, from: end)) }
          if !page.completes { continue }
        }
        return try await giveWay(own, to: other, sets, at: peer)
      }
      try await peers.ask(peer, "job \(id)") { try await $0.call(Calls.settle, [id]) }
    }
    hidden.remove(id)
    return !findings.unchecked.contains { view.isPresent($0.member) }
  }

  /// - Returns: `false` if the job is still running.
  private func giveWay(
    _ own: JobRecord, to winner: JobRecord, _ sets: (loser: String?, winner: String?), at peer: NodeName
  ) async throws(JobStoreError) -> Bool {
    let id = own.job.id
    guard own.status != .running else {
      // A remote worker finds its job by id, and so do file transfers.
      if own.lease == nil, !own.job.features.contains(.files) { hidden.insert(id) }
      return false
    }
    var (kept, rival): (JobRecord?, JobRecord?) = (own, winner)
    var sets = sets
    while let loser = kept, let holder = rival {
      kept = DuplicateRule.isRedundant(loser, beside: holder, artifacts: sets) ? nil : loser.renamed
      if let kept { rival = try await find(kept.job.id) }
      if kept != nil, let rival { sets.winner = try await artifacts(of: rival) }
    }
    try await store.surrenderID(of: own, becoming: kept?.job)
    hidden.remove(id)
    if own.status == .queued, let runner = await local.runners[own.job.runner] {
      if let kept { await runner.enqueue(kept) }
      await runner.queue.withdraw(id)
    }
    if let kept {
      noteRenaming(of: id, to: kept.job.id, peer: peer)
    } else {
      core.logger.notice(
        "a duplicate of a job was started on another node, which keeps its result",
        metadata: ["job": "\(id)", "node": "\(peer)"])
    }
    return true
  }

  /// Admits a transferred job, under a derived id if a different local job has its id.
  func admit(_ job: IncomingJob, to target: any FullEmbeddedStore) async throws(JobStoreError) -> JobCreation {
    let original = job.record
    // The local job may be giving way to this very one.
    await decisions.wait(while: { deciding.contains(original.job.id) })
    do throws(JobStoreError) { return try await target.admit(job) } catch {
      guard case .conflict = error else { throw error }
    }
    let events = JobEvent.renaming(original, at: node)
    let renamed = IncomingJob(
      transfer: job.transfer, record: original.renamed, giver: job.giver, history: job.history + events.renamed.text())
    // First, because a crash in between repeats the whole admission.
    try await store.append(events.original, about: original.job)
    let creation = try await admit(renamed, to: target)
    noteRenaming(of: original.job.id, to: renamed.record.job.id, peer: job.giver)
    return creation
  }

  private func noteRenaming(of id: JobID, to derived: JobID, peer: NodeName) {
    core.logger.warning(
      "two jobs had the same id; one of them was renamed",
      metadata: ["job": "\(id)", "renamed": "\(derived)", "node": "\(peer)"])
    // A third copy may have been given the same id.
    settle([derived])
  }

  private func artifacts(of record: JobRecord) async throws(JobStoreError) -> String? {
    try await core.store.artifacts(of: record)
  }

  private func find(_ id: JobID) async throws(JobStoreError) -> JobRecord? {
    do throws(JobStoreError) { return try await store.record(id) } catch .notFound { return nil }
  }
}

extension JobRecord {
  fileprivate var isWaiting: Bool { status == .created || status == .queued }
}

extension Peers {
  /// Reads a job from a peer's store; `nil` if it is not there any more.
  package func record(_ id: JobID, at peer: NodeName) async throws(SupervisorError) -> JobRecord? {
    do throws(SupervisorError) {
      return try await ask(peer, within: .seconds(5), "job \(id)") {
        try await $0.call(Calls.details, (id, of: .all)).record
      }
    } catch .store(.notFound), .moving {
      return nil
    } catch .nodeNotReached(_, let reason), .callLost(_, let reason) {
      // The router must not take this for a failure to reach the runner's owner.
      throw .ownerUnreachable([peer], reason)
    }
  }
}

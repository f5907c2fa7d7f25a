import Cluster
import EventLoop
import JobModel

/// Decides, from what the other members store, whether this node may write a job. Only a cluster of per-node stores has
/// one. Make all calls on the loop.
package final class ClusterAdmission: NodeComponent {
  enum Verdict: Sendable {
    /// No other node has the job or its key, so this node's store decides.
    case local
    /// Another node has this very job, and nothing remains to be written.
    case elsewhere(JobRecord)
    case refused(SupervisorError)
  }

  package let core: NodeCore
  let names: NameReservations
  let duplicates: DuplicateJobs

  package init(_ core: NodeCore, _ names: NameReservations, _ duplicates: DuplicateJobs) {
    self.core = core
    self.names = names
    self.duplicates = duplicates
  }

  /// Runs `write` with a verdict for each new job. The verdicts hold until it returns.
  /// - Parameter starts: whether the jobs are also to be queued.
  func admitting<Value, Failure>(
    _ jobs: [Job], starts: Bool, _ write: ([Verdict]) async throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    var (waited, pause) = (Duration.zero, RetryDelay(from: .milliseconds(10), upTo: .milliseconds(200)))
    while true {
      let reservation = await names.reserve(jobs.map { NameClaim($0) })
      let findings = reservation.findings
      let verdicts = await verdicts(on: jobs, starts: starts, findings)
      let isMoving = verdicts.contains { if case .refused(.moving) = $0 { true } else { false } }
      guard isMoving, !findings.isBusy, waited < NameReservations.patience, !Task.isCancelled else {
        defer { finish(reservation) }
        if !findings.knowsHolders { UncheckedMembers.note(findings.unchecked) }
        return try await write(verdicts)
      }
      names.release(reservation)
      try? await core.loop.sleep(for: pause.current)
      waited += pause.next()
    }
  }

  /// Ends a reservation after its write. The members that were not asked are compared only now, to find the new jobs.
  private func finish(_ reservation: NameReservations.Reservation) {
    names.release(reservation)
    for peer in reservation.findings.unchecked { duplicates.assumeIsolated { $0.compare(with: peer) } }
  }

  /// Runs `write`, which starts or retries a local job, unless a job on another node holds its unique key.
  func takingKey(of job: Job, _ write: () async throws(SupervisorError) -> Void) async throws(SupervisorError) {
    guard let key = KeyClaim(job, isNew: false) else { return try await write() }
    let reservation = await names.reserve([NameClaim(key: key)])
    defer { names.release(reservation) }
    for case (_, .keyHolder(let holder)) in reservation.findings.obstacles[0] ?? [] { throw .duplicate(of: holder) }
    if let missing = reservation.findings.missingVoters { throw .noMajority(missing) }
    if let holders = reservation.findings.holders[0] { throw .nameHeld(job.id, by: holders) }
    if reservation.findings.isBusy { throw .store(.contended) }
    if !reservation.findings.knowsHolders { UncheckedMembers.note(reservation.findings.unchecked) }
    try await write()
  }

  private func verdicts(on jobs: [Job], starts: Bool, _ findings: NameFindings) async -> [Verdict] {
    if let missing = findings.missingVoters { return jobs.map { _ in .refused(.noMajority(missing)) } }
    guard !findings.obstacles.isEmpty || !findings.holders.isEmpty else { return jobs.map { _ in .local } }
    return await Array(jobs.indices).concurrentMap(atOnce: 64) { index -> Verdict in
      let (obstacles, holders) = (findings.obstacles[index] ?? [], findings.holders[index] ?? [])
      if obstacles.isEmpty, holders.isEmpty { return .local }
      do throws(SupervisorError) {
        return try await self.verdict(on: jobs[index], starts: starts, obstacles, holders)
      } catch {
        return .refused(error)
      }
    }
  }

  private func verdict(
    on job: Job, starts: Bool, _ obstacles: [(node: NodeName, obstacle: NameObstacle)], _ holders: [NodeName]
  ) async throws(SupervisorError) -> Verdict {
    for case (let peer, .busy) in obstacles { throw .moving(job.id, to: peer) }
    var refusal: SupervisorError?
    for case (let peer, .job) in obstacles {
      let record = try await peers.record(job.id, at: peer)
      if let record, record.job == job, !starts || record.status != .created { return .elsewhere(record) }
      // A created job is on its way to this node, its runner's owner, and can only be started here.
      refusal = record == nil || record?.job == job ? refusal ?? .moving(job.id, to: node) : .store(.conflict(job.id))
    }
    if let present = try? await core.store.record(job.id) {
      // A repeated call needs the key only if it starts the job.
      guard starts, present.status == .created, job.takesKeyAtStart else { return .local }
    } else if let refusal {
      throw refusal
    }
    for case (_, .keyHolder(let holder)) in obstacles { throw .duplicate(of: holder) }
    guard holders.isEmpty else { throw .nameHeld(job.id, by: holders) }
    return .local
  }
}

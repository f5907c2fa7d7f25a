import EventLoop
import JobModel

/// Reserves ids and unique keys across a cluster of per-node stores, and answers the peers that do so. It supplies the
/// I/O for `NameLedger`.
package actor NameReservations: NodeActor {
  /// Until it is released, no reachable peer takes the names, and no job that has one leaves this node.
  package struct Reservation: Sendable {
    fileprivate let ticket: NameLedger.Ticket
    /// What the peers have, and what is staged here. It does not cover this node's stored jobs.
    package let findings: NameFindings
  }

  /// How long a reservation waits for names that are busy. A write or a transfer usually takes milliseconds.
  package static let patience = Duration.seconds(3)

  package nonisolated let core: NodeCore
  private let store: any JobNameStore
  private let staged: StagedJobs
  private let rounds: InquiryRounds
  private var ledger: NameLedger
  package nonisolated let ofPeers: PeerNames
  /// Signalled when this node asks for a unique key.
  nonisolated let keyUses: ChangeSignal

  init(_ core: NodeCore, _ store: any JobNameStore, _ staged: StagedJobs) {
    self.core = core
    self.store = store
    self.staged = staged
    ofPeers = PeerNames(core)
    keyUses = ChangeSignal(on: core.loop)
    rounds = InquiryRounds(core, ofPeers)
    ledger = NameLedger(node: core.node, process: .random(in: 0 ... .max))
  }

  // MARK: Reserving

  /// Asks the peers until no claim is busy, or `patience` has passed. The caller must not act on a claim that is still
  /// busy, and must `release` the reservation.
  package func reserve(_ claims: [NameClaim]) async -> Reservation {
    let ticket = ledger.reserve(claims.count == 1 ? claims[0].names : claims.flatMap(\.names))
    if claims.contains(where: { $0.key != nil }) { keyUses.signal() }
    var (waited, pause) = (Duration.zero, RetryDelay(from: .milliseconds(1), upTo: .milliseconds(100)))
    while true {
      var findings = await rounds.ask(claims)
      for (index, obstacle) in stagedObstacles(to: claims) {
        findings.obstacles[index, default: []].append((node, obstacle))
      }
      let isLast = waited >= Self.patience || Task.isCancelled
      if isLast || !findings.isBusy, ledger.confirm(ticket) { return Reservation(ticket: ticket, findings: findings) }
      if isLast {
        for index in claims.indices { findings.obstacles[index] = [(node, .busy)] }
        return Reservation(ticket: ticket, findings: findings)
      }
      try? await core.loop.sleep(for: pause.current)
      waited += pause.next()
      ledger.restart(ticket)
    }
  }

  /// Call it on the loop.
  package nonisolated func release(_ reservation: Reservation) {
    assumeIsolated { $0.ledger.release(reservation.ticket) }
  }

  /// Tells the peers of jobs that arrive from another node.
  package func announce(_ jobs: [Job]) async {
    let claims = jobs.map { NameClaim($0) }
    if claims.contains(where: { $0.key != nil }) { keyUses.signal() }
    if view.ownership.supportsAll(.majority) { _ = await rounds.ask(claims) }
  }

  /// The names of the jobs that are about to be stored here.
  var unstored: [ExclusiveName] {
    ledger.reserved + staged.assumeIsolated { $0.incoming.jobs }.flatMap { NameClaim($0).names }
  }

  var unstoredKeys: [ExclusiveName] { unstored.filter { if case .key = $0 { true } else { false } } }

  // MARK: Jobs that leave

  /// Call this after another node has staged a job, and before deleting it here.
  /// - Returns: `false` if the job must stay for now.
  func depart(_ job: Job) -> Bool { ledger.depart(NameClaim(job).names) }

  /// Moves jobs to a peer by copying and then deleting them. No check of an id or key misses them meanwhile, and
  /// `DuplicateJobs` leaves both copies alone.
  /// - Parameters:
  ///   - copy: returns once the jobs are durable at `receiver`. It must be safe to repeat.
  ///   - remove: deletes them from this node's store.
  /// - Throws: a transient error if the call should be repeated, or the error of a closure.
  package nonisolated func handOver(
    _ jobs: [Job], to receiver: NodeName, copy: () async throws(SupervisorError) -> Void,
    remove: () async throws(SupervisorError) -> Void
  ) async throws(SupervisorError) {
    let reservation = await reserve(jobs.map { NameClaim(id: $0.id) })
    defer { release(reservation) }
    if reservation.findings.unchecked.contains(receiver) { throw .nodeNotReached(receiver, "it does not reply") }
    if reservation.findings.isBusy { throw .store(.contended) }
    try await copy()
    guard await depart(jobs, under: reservation) else { throw .store(.contended) }
    try await remove()
  }

  private func depart(_ jobs: [Job], under reservation: Reservation) -> Bool {
    jobs.allSatisfy { ledger.depart(NameClaim($0).names, under: reservation.ticket) }
  }

  // MARK: Answering

  /// Looks for the names in the order in which a job passes through a node, so that it cannot be missed between two
  /// steps: pending or staged, then stored, then departed.
  func answer(_ inquiry: NameInquiry) async throws(SupervisorError) -> NameReply {
    let claims = inquiry.claims
    remember(inquiry)
    var obstacles = stagedObstacles(to: claims)
    if ledger.hasReservations {
      for index in claims.indices where !ledger.contest(claims[index].names, by: inquiry.asker) {
        obstacles[index] = .busy
      }
    }
    obstacles.merge(try await mappingStoreErrors(await store.obstacles(to: claims))) { $0 == .busy ? $0 : $1 }
    let departed = ledger.departed(since: inquiry.since)
    if let departed, !departed.isEmpty {
      for index in claims.indices where !departed.isDisjoint(with: claims[index].names) { obstacles[index] = .busy }
    }
    return NameReply(mark: ledger.mark, isComplete: departed != nil, obstacles: obstacles)
  }

  private func remember(_ inquiry: NameInquiry) {
    ofPeers.assumeIsolated { $0.note(inquiry.claims, of: inquiry.asker) }
    rounds.assumeIsolated { $0.voters }?.assumeIsolated {
      $0.noteNewJobs(inquiry.claims.count, of: inquiry.asker.member)
    }
  }

  private func stagedObstacles(to claims: [NameClaim]) -> [Int: NameObstacle] {
    let incoming = staged.assumeIsolated { $0.incoming }
    guard incoming.count > 0 else { return [:] }
    var obstacles: [Int: NameObstacle] = [:]
    let now = core.store.time.now
    for (index, claim) in claims.enumerated() {
      if let id = claim.id, incoming.giver(of: id) != nil {
        obstacles[index] = .busy
      } else if let key = claim.key {
        obstacles[index] = incoming.records(of: key.runner).first { key.isHeld(by: $0, at: now) }
          .map { .keyHolder($0.job.id) }
      }
    }
    return obstacles
  }
}

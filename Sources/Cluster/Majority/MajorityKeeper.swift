import EventLoop
import ExactText
import Glibc
import Gossip
import Logging

/// What follows from `Majority` for the rest of a node.
package struct MajorityStatus: Equatable, Sendable {
  /// Whether every member follows the rules. Until then, gossip alone decides who is gone.
  package var isActive = false
  /// The voters that this node would need; `nil` while it has its lease.
  package var missing: [MemberName]?
  /// `nil` if the lease needs no renewal, or is over.
  package var leaseEnd: ContinuousClock.Instant?
  /// The voters that may hold a lease, whatever gossip says.
  package var leaseholders: Set<MemberName> = []
  /// The voters that a majority does not hear, whatever gossip says.
  package var silent: Set<MemberName> = []

  package init() {}
}

/// Renews this node's lease with the voters, votes on theirs, and keeps the voters' records. It supplies the I/O for
/// `Majority`, and is idle until `start`.
package actor MajorityKeeper {
  package nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }

  let node: ClusterContext
  let records: RecordKeeper
  private let run: UInt64
  private let pushPull: PushPull
  private let changes: Waiters
  private let restartMark: RestartMark

  /// `nil` while a member lacks the feature.
  private(set) var majority: Majority?
  private var observer: (@Sendable (MajorityStatus) -> Void)?
  private var phase = Phase.joining
  private var isReviewDue = false
  private var isWriting = false
  private var round = 0
  /// The voters with a renewal in flight.
  private var asked: Set<MemberName> = []
  /// The peers whose votes are being returned.
  private var returning: Set<MemberName> = []
  /// When each peer that is not stopping has last responded.
  private var staying: [MemberName: Duration] = [:]
  /// The latest process of each peer to which this one has had a link.
  private var linkedRuns: [MemberName: UInt64] = [:]
  private var ownUnfinishedJobs: Int?
  /// How many jobs each peer had queued or running at its last renewal, and has announced since.
  package private(set) var unfinishedJobs: [MemberName: Int] = [:]

  private enum Phase: Comparable { case joining, running, stopping, left }

  init(_ node: ClusterContext, run: UInt64, _ pushPull: PushPull, _ records: RecordKeeper) {
    (self.node, self.run, self.pushPull, self.records) = (node, run, pushPull, records)
    changes = Waiters(on: node.loop)
    restartMark = RestartMark(path: "\(node.configuration.snapshotPath).restart", on: node.loop)
  }

  /// The time since boot, including sleep. It continues through a restart in place.
  static var now: Duration {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
  }

  private var length: Duration { node.configuration.settings.nodeLease }
  private var swim: SWIM { node.gossip.assumeIsolated { $0.membership } }
  func member(_ name: MemberName) -> Member? { node.gossip.assumeIsolated { $0.member(name) } }

  // MARK: Lifecycle

  /// Begins to follow the rules, and waits briefly for the first lease. Call it once the saved members are known.
  /// - Parameter observer: called on the loop after each change and each round of renewals.
  package func start(observer: @escaping @Sendable (MajorityStatus) -> Void) async {
    (self.observer, phase) = (observer, .running)
    review(kept: node.configuration.keptMajority)
    node.tasks.start(on: self) { await $0.renewPeriodically() }
    // Peers that start together need a moment to agree on the voters.
    await changes.waitUnlessCancelled(
      while: { majority?.hasLease(at: Self.now) == false && (swim.present > 1 || isWriting) }, atMost: .seconds(4))
  }

  /// Tells peers to lend this node no vote.
  package func beginStop() { phase = max(phase, .stopping) }

  /// Lends this node's votes to a peer, if the others would have no majority without them.
  func leave() async {
    defer { phase = .left }
    guard phase != .joining, majority != nil else { return }
    beginStop()
    let start = Self.now
    await askAll(atMost: .seconds(1))
    await changes.waitUnlessCancelled(while: { !returning.isEmpty || isWriting }, atMost: .seconds(2))
    guard let borrower = majority?.borrower(among: Set(staying.filter { $0.value >= start }.keys)),
      await sync(with: borrower)
    else { return }
    await write([node.name: .lent(to: borrower)])
  }

  /// Removes this node from the voters. The votes that it holds return to their owners.
  func leaveForGood() async {
    phase = .left
    if swim.records.voters.states[node.name] != nil { try? await remove(node.name) }
  }

  /// Extends the lease for a restart in place, which must follow.
  /// - Returns: what the next program continues with; `nil` while the rules do not apply.
  package func prepareRestart() async -> Majority.Kept? {
    if majority?.voters.states.count ?? 0 > 1, await restartMark.set(on: self) { majority?.beginRestart() }
    await askAll(atMost: .seconds(2))
    return majority?.kept(at: Self.now)
  }

  package func setUnfinishedJobs(_ count: Int) { ownUnfinishedJobs = count }

  /// Counts jobs that a peer is about to store, since it may fail before its next renewal.
  package func noteNewJobs(_ count: Int, of peer: MemberName) { unfinishedJobs[peer]? += count }

  // MARK: Voters

  /// Applies changes of the members and the voters, once the current burst of them is over.
  func scheduleReview() {
    guard phase != .joining, !exchange(&isReviewDue, with: true) else { return }
    node.tasks.start(on: self) { $0.reviewIfDue() }
  }

  private func reviewIfDue() {
    // The members were running without the rules, and the first voters begin with a full lease.
    if exchange(&isReviewDue, with: false) { review(kept: .fullLease(of: length)) }
  }

  private func review(kept: Majority.Kept?) {
    let (now, voters) = (Self.now, swim.records.voters)
    let before = majority?.voters
    if !swim.members.allSatisfy({ $0.supports(.majority) }) {
      majority = nil
    } else if majority == nil {
      majority = Majority(
        me: node.name, run: run, length: length, voters: voters, kept: kept, wasBound: restartMark.exists, at: now)
    }
    majority?.use(voters, at: now)
    if majority?.voters == before { return publish() }
    renewAll()
  }

  /// Writes this node's own record, or those of the first voters.
  private func admitSelf() {
    guard phase == .running, !isWriting, let majority, let state = majority.ownState(at: Self.now) else { return }
    let names = majority.voters.states.isEmpty ? swim.members.map(\.name) : [node.name]
    isWriting = true
    node.tasks.start(on: self) { keeper in
      if await !keeper.write(Dictionary(uniqueKeysWithValues: names.map { ($0, state) })) {
        try? await keeper.node.loop.sleep(for: .seconds(1))
      }
      keeper.isWriting = false
      keeper.reviewIfDue()
      keeper.publish()
    }
  }

  /// The records are on this node's disk before it or any peer acts on them.
  @discardableResult
  private func write(_ states: [MemberName: Voters.State]) async -> Bool {
    do throws(RecordsUnwritable) {
      _ = try await records.change(each: states.keys.map(Record.Subject.voter)) { (subject, _, _) throws(Never) in
        states[MemberName(subject.name.rawValue)].map { .set(body: $0.body) }
      }
      return true
    } catch {
      node.logger.warning("cannot save the voters, trying again", metadata: ["reason": "\(error.reason)"])
      return false
    }
  }

  /// Removes a voter, with or without a majority.
  package func remove(_ name: MemberName) async throws(RecordsUnwritable) {
    _ = try await records.change(.voter(name)) { (known, _) throws(Never) in
      known?.isRemoved == false ? .remove(body: []) : nil
    }
    reviewIfDue()
  }

  package var isActive: Bool { majority != nil }

  package func isVoter(_ name: MemberName) -> Bool { swim.records.voters.states[name] != nil }

  /// Waits until a voter can hold no lease, and returns whether that is so.
  package func awaitAbsence(of name: MemberName, evenWithoutLease: Bool = false) async -> Bool {
    await changes.waitUnlessCancelled(
      while: { status.leaseholders.contains(name) && (evenWithoutLease || status.missing == nil) },
      atMost: length + .seconds(5))
    return !status.leaseholders.contains(name)
  }

  /// The peer's copy of the records stands for this node's from then on, so it must be complete.
  private func returnVote(to peer: MemberName) async {
    if await sync(with: peer), majority?.holdsVote(of: peer) == true { await write([peer: .voting]) }
    returning.remove(peer)
    reviewIfDue()
    changes.resumeAll()
  }

  private func sync(with peer: MemberName) async -> Bool {
    guard let address = member(peer)?.profile.address, case .done = await pushPull.run(with: address) else {
      return false
    }
    reviewIfDue()
    return true
  }

  // MARK: Signs of life and death

  func memberChanged(_ member: Member) {
    let absence = majority?.absences[member.name]
    if member.state == .left, linkedRuns[member.name] == member.profile.startedAt {
      // Only a leave that this process has seen counts, since the member may have returned after an earlier one.
      majority?.noteStop(of: member.name, Absence(.left, run: member.profile.startedAt), at: Self.now)
      publish()
    } else if member.isPresent, absence?.cause != .silent, absence?.run != member.profile.startedAt {
      majority?.noteSign(of: member.name, run: member.profile.startedAt, at: Self.now)
    }
    scheduleReview()
  }

  func noteLink(to peer: Hello) {
    linkedRuns[peer.name] = peer.profile.startedAt
    guard majority?.absences[peer.name] != nil else { return }
    majority?.noteSign(of: peer.name, run: peer.profile.startedAt, at: Self.now)
    publish()
  }

  func noteExit(of peer: Hello) {
    guard majority?.absences[peer.name]?.run != peer.profile.startedAt else { return }
    majority?.noteStop(of: peer.name, Absence(.crashed, run: peer.profile.startedAt), at: Self.now)
    majority?.noteRefusedPort(of: peer.name, sentAt: Self.now, at: Self.now)
    publish()
  }

  // MARK: Renewals

  package var status: MajorityStatus {
    var status = MajorityStatus()
    guard let majority else { return status }
    let now = Self.now
    status.isActive = true
    if majority.hasLease(at: now) {
      status.leaseEnd = majority.leaseEnd.map { .now + ($0 - now) }
    } else {
      status.missing = majority.missing(at: now)
    }
    status.leaseholders = Set(majority.voters.states.keys).subtracting(majority.absences.keys)
    status.silent = Set(majority.absences.filter { $0.value.cause == .silent }.keys)
    return status
  }

  private func publish() {
    admitSelf()
    observer?(status)
    changes.resumeAll()
  }

  private func renewPeriodically() async {
    while !node.isClosed {
      // A cluster of one has nothing to do.
      await changes.waitUnlessCancelled(while: { majority?.voters.states.count ?? 0 < 2 && status.missing == nil })
      let now = Self.now
      // The end of the lease is noticed on time, and its return soon.
      let pause =
        majority?.hasLease(at: now) == false
        ? .milliseconds(250) : min(.seconds(1), (majority?.leaseEnd).map { $0 - now } ?? .seconds(1))
      guard (try? await node.loop.sleep(for: pause)) != nil else { return }
      renewAll()
    }
  }

  private func renewAll() {
    guard phase < .left, let voters = majority?.voters else { return publish() }
    let now = Self.now
    majority?.advance(to: now)
    if restartMark.exists { node.tasks.start(on: self) { await $0.clearRestartMarkIfUnbound() } }
    // A majority has this list of members, and would know of a return.
    for name in voters.states.keys where member(name)?.state == .left {
      majority?.learn(Absence(.silent), of: name, at: now)
    }
    round += 1
    for name in majority?.peers(inRound: round, at: now) ?? [] where asked.insert(name).inserted {
      node.tasks.start(on: self) { keeper in
        await keeper.ask(name)
        keeper.asked.remove(name)
      }
    }
    publish()
  }

  private func clearRestartMarkIfUnbound() async {
    if majority?.isBound(at: Self.now) == false { await restartMark.clear(on: self) }
  }

  /// Asks the live voters, whether or not a renewal is in flight.
  private func askAll(atMost time: Duration) async {
    let names = (majority?.voters.states.keys.filter { $0 != node.name && member($0)?.isPresent == true }) ?? []
    await node.loop.withTimeout(time) { _ = await names.concurrentMap { await self.ask($0) } }
  }

  private func ask(_ voter: MemberName) async {
    guard let peer = member(voter), majority?.absences[voter]?.cause != .left else { return }
    if majority?.absences[voter]?.cause == .crashed {
      let sentAt = Self.now
      if await PortProbe.isRefused(at: peer.profile.address.rawValue, on: node.loop) {
        let hadLease = majority?.hasLease(at: Self.now)
        majority?.noteRefusedPort(of: voter, sentAt: sentAt, at: Self.now)
        if hadLease == false { publish() }
        return
      }
    }
    guard let link = await link(to: voter, within: length / 4), let renewal = majority?.renewal(at: Self.now) else {
      return
    }
    let sentAt = Self.now
    let message = MajorityMessage.renew(renewal, isStopping: phase >= .stopping, unfinishedJobs: ownUnfinishedJobs)
    guard let bytes = try? await link.request(.majority, message.wireBytes, until: MonotonicClock.now + length / 2),
      let response = try? VoteResponse(wireBytes: bytes)
    else { return }
    staying[voter] = response.isStopping ? nil : sentAt
    await receive(response.vote, from: voter, to: renewal, sentAt: sentAt)
  }

  private func receive(_ vote: Vote, from voter: MemberName, to renewal: Renewal, sentAt: Duration) async {
    let isBehind = vote.digest != renewal.digest || member(voter)?.isPresent != true
    var isSynced = false
    if isBehind || vote.isGranted && majority?.hasLease(at: Self.now) == false { isSynced = await sync(with: voter) }
    var vote = vote
    // The peer's proof may be about an earlier process than the one that this node knows.
    vote.absences = vote.absences.filter {
      $0.value.cause == .silent || member($0.key)?.profile.startedAt == $0.value.run
    }
    let before = (majority?.hasLease(at: Self.now), majority?.absences, majority?.ownState(at: Self.now))
    majority?.receive(vote, from: voter, to: renewal, sentAt: sentAt, isSynced: isSynced, at: Self.now)
    let isNew = before != (majority?.hasLease(at: Self.now), majority?.absences, majority?.ownState(at: Self.now))
    if isNew || renewal.isRestarting { publish() }
    // The next round would be a second late.
    if isSynced, vote.digest != renewal.digest, majority?.voters.digest != renewal.digest { await ask(voter) }
  }

  /// Dials a voter, even one that gossip takes for failed.
  func link(to voter: MemberName, within time: Duration) async -> PeerLink? {
    guard let address = member(voter)?.profile.address,
      case .success(let link) = await node.links.dial(address, orUse: voter, until: MonotonicClock.now + time),
      link.name == voter, link.peer.profile.supports(.majority)
    else { return nil }
    return link
  }

  // MARK: Serving

  /// - Parameter message: the channel byte, and then a `MajorityMessage`.
  func respond(_ message: [UInt8]) async -> [UInt8] {
    switch try? MajorityMessage(wireBytes: Array(message.dropFirst())) {
    case .renew(let renewal, let isStopping, let count)?:
      if renewal.isRestarting, await !restartMark.set(on: self) { return [] }
      reviewIfDue()
      let before = majority?.absences
      guard phase < .left, let vote = majority?.vote(on: renewal, at: Self.now) else { return [] }
      unfinishedJobs[renewal.node] = count
      if !isStopping, majority?.holdsVote(of: renewal.node) == true, returning.insert(renewal.node).inserted {
        node.tasks.start(on: self) { await $0.returnVote(to: renewal.node) }
      }
      if majority?.absences != before { publish() }
      return VoteResponse(vote: vote, isStopping: phase >= .stopping).wireBytes
    case .read(let versions)?: return await read(versions)
    case .store(let records)?: return await store(records)
    case nil: return []
    }
  }
}

extension Majority.Kept {
  /// For a node whose previous program did not follow the rules.
  package static func fullLease(of length: Duration) -> Self { Self(leaseEnd: MajorityKeeper.now + length) }
}

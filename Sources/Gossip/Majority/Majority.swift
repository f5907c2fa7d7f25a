/// One node's lease and its verdicts on its peers, in a cluster with a store for each node. It is a value without clock,
/// disk or socket; `MajorityKeeper` does the I/O, and docs/internals/majority.md has the reasoning.
///
/// Every time is this node's own. A vote counts from the moment that its request was sent, and a voter counts silence
/// from the moment that a request arrived, so a lease always ends before a majority can find its holder silent.
package struct Majority: Sendable {
  /// What a restart in place carries over.
  package struct Kept: Hashable, Sendable {
    package let leaseEnd: Duration
    package let absences: [MemberName: Absence]

    package init(leaseEnd: Duration, absences: [MemberName: Absence] = [:]) {
      (self.leaseEnd, self.absences) = (leaseEnd, absences)
    }
  }

  /// How much longer a node that restarts in place keeps its lease and its vote.
  package static let restartTime = Duration.seconds(45)
  /// How long a confirmation of silence counts, and a refused port.
  static let evidenceTime = Duration.seconds(2)
  /// How long a voter refuses the renewals of a node whose silence it has confirmed. It leaves a second for the claims.
  static let refusalTime = Duration.seconds(3)

  package let me: MemberName
  private let run: UInt64
  private let length: Duration
  package private(set) var voters: Voters
  /// The voters that can hold no lease, so that their runners and services may be taken over.
  package private(set) var absences: [MemberName: Absence] = [:]
  private var end: Duration?
  private var isRestarting = false

  /// When the request was sent that each voter has last granted.
  private var grants: [MemberName: Duration] = [:]
  /// When each crashed voter's port was last refused.
  private var refusedPorts: [MemberName: Duration] = [:]
  /// The peers that restart in place, and until when their votes count without being asked for.
  private var restarting: [MemberName: (run: UInt64, until: Duration)] = [:]
  /// When the requests were sent to which voters have confirmed each suspect's silence.
  private var confirmations: [MemberName: [MemberName: Duration]] = [:]

  /// Each peer's latest request.
  private var contacts: [MemberName: (time: Duration, run: UInt64, hasLease: Bool)] = [:]
  /// No silence counts from before this time, since an earlier process or holder of these votes may have cast them.
  private var silenceStart: Duration
  /// The peers whose leases a restart in place may have extended with an earlier process's vote, and until when.
  private var assuming: (peers: Set<MemberName>, until: Duration) = ([], .zero)
  private var refusals: [MemberName: Duration] = [:]
  /// When there was last a sign that an absent voter has returned.
  private var returns: [MemberName: Duration] = [:]

  /// - Parameters:
  ///   - length: the silence after which a node's work is taken over.
  ///   - kept: the state from before a restart in place, or the full lease with which the first voters begin.
  ///   - wasBound: whether the previous process may have ended while `isBound`.
  package init(
    me: MemberName, run: UInt64, length: Duration, voters: Voters, kept: Kept? = nil, wasBound: Bool = false,
    at now: Duration
  ) {
    (self.me, self.run, self.length, self.voters, silenceStart) = (me, run, length, voters, now)
    if kept != nil || wasBound { assuming = (Set(voters.states.keys).subtracting([me]), now + Self.restartTime) }
    guard let kept else { return }
    // The first renewal ends the peers' longer wait.
    end = min(kept.leaseEnd, now + usableTime)
    // A silent voter may have returned to the others meanwhile. If it has not, their votes say so.
    absences = kept.absences.filter { [isSelfSufficient] in $0.value.cause != .silent || isSelfSufficient }
  }

  // MARK: The lease

  /// A holder stops a fifth of the lease early, so that its services are dead before a peer starts them.
  package var usableTime: Duration { length - length / 5 }

  /// Whether no majority can exist without this node, so that its lease needs no renewal.
  package var isSelfSufficient: Bool { voters.states.isEmpty || voters.isMajority([me]) }

  /// When the lease ends unless it is renewed; `nil` if it needs no renewal, or has never been held.
  package var leaseEnd: Duration? { isSelfSufficient ? nil : end }

  package func hasLease(at now: Duration) -> Bool { isSelfSufficient || end.map { now < $0 } == true }

  package func kept(at now: Duration) -> Kept {
    Kept(leaseEnd: isSelfSufficient ? now + usableTime : end ?? now, absences: absences)
  }

  /// Whether these peers and this node may decide something now.
  package func suffice(_ peers: Set<MemberName>, at now: Duration) -> Bool {
    isSelfSufficient || voters.suffice(peers.union([me]), stopped: stopped(since: now - Self.evidenceTime))
  }

  /// Whether a peer is expected back from a restart in place.
  package func awaitsRestart(at now: Duration) -> Bool { restarting.values.contains { now < $0.until } }

  /// Whether a restart in place has extended a lease with this node's vote. Its next process has to know that, so the
  /// fact must be on disk before `beginRestart`, and before a vote on a restart.
  package func isBound(at now: Duration) -> Bool {
    isRestarting || !assuming.peers.isEmpty && now < assuming.until || contacts.values.contains { now < $0.time }
  }

  /// The voters that have not granted a renewal lately, and those that hold their votes.
  package func missing(at now: Duration) -> [MemberName] {
    let silent = voters.states.keys.filter { grants[$0].map { now - $0 > Self.evidenceTime } ?? true }
    return Set(silent.map(voters.holder)).filter { $0 != me && silent.contains($0) }.sorted()
  }

  private func stopped(since time: Duration) -> Set<MemberName> {
    let stopped = absences.filter { name, absence in
      absence.cause == .left || absence.cause == .crashed && refusedPorts[name].map { $0 >= time } == true
    }
    return Set(stopped.keys)
  }

  /// Call it before each round of renewals.
  package mutating func advance(to now: Duration) {
    // What a majority has not confirmed since may have changed.
    if !hasLease(at: now) { absences = absences.filter { $0.value.cause != .silent } }
    // An assumed vote brings no state, so it can only continue a lease.
    for (name, restart) in restarting where now < restart.until && hasLease(at: now) { grants[name] = now }
    for suspect in suspects(at: now) where isSilent(suspect, at: now) {
      confirm(suspect, at: now)
      noteConfirmation(of: suspect, by: me, sentAt: now, at: now)
    }
    renew(at: now)
  }

  /// Extends the lease from the latest time at which enough voters had granted it, or had stopped.
  private mutating func renew(at now: Duration) {
    let times = Set(grants.values).union(refusedPorts.values).union([now]).sorted(by: >)
    let start = times.first { time in
      voters.suffice(Set(grants.filter { $0.value >= time }.keys).union([me]), stopped: stopped(since: time))
    }
    if let start { end = max(end ?? .zero, start + usableTime) }
  }

  /// Applies a change of the voters. Votes for the former ones no longer count.
  package mutating func use(_ new: Voters, at now: Duration) {
    guard new != voters else { return }
    if isSelfSufficient { end = now + usableTime }
    (voters, silenceStart, grants, confirmations) = (new, now, [:], [:])
    absences = absences.filter { new.states[$0.key] != nil }
  }

  // MARK: Asking

  /// Makes the following renewals announce a restart in place.
  package mutating func beginRestart() { isRestarting = true }

  /// The peers to ask in a round, of which there is one a second. While all is well, two halves take turns if each makes
  /// a majority with this node. A short lease leaves no time for that.
  package func peers(inRound round: Int, at now: Duration) -> [MemberName] {
    let all = voters.states.keys.filter { $0 != me }.sorted()
    guard length >= .seconds(20), hasLease(at: now), absences.isEmpty, suspects(at: now).isEmpty,
      all.allSatisfy({ grants[$0].map { now - $0 < .milliseconds(2500) } == true })
    else { return all }
    let half = all.indices.filter { ($0 + round).isMultiple(of: 2) }.map { all[$0] }
    return !half.isEmpty && voters.isMajority(Set(half + [me])) ? half : all
  }

  package func renewal(at now: Duration) -> Renewal {
    Renewal(
      node: me, run: run, digest: voters.digest, hasLease: hasLease(at: now), isRestarting: isRestarting,
      suspects: suspects(at: now), absent: absences.keys.sorted())
  }

  /// A node that reaches this one, but no majority, is a suspect too.
  private func suspects(at now: Duration) -> [MemberName] {
    guard hasLease(at: now) else { return [] }
    return voters.states.keys.filter {
      $0 != me && absences[$0] == nil && (isSilent($0, at: now) || contacts[$0]?.hasLease == false)
    }.sorted()
  }

  /// Applies a voter's response.
  /// - Parameter isSynced: whether this node has merged that voter's state since the response. Without a lease, it
  ///   must learn what a majority has decided before it acts again.
  package mutating func receive(
    _ vote: Vote, from voter: MemberName, to renewal: Renewal, sentAt: Duration, isSynced: Bool, at now: Duration
  ) {
    if restarting[voter]?.run != vote.run { restarting[voter] = nil }
    if !vote.isRestarting, assuming.peers.remove(voter) != nil, contacts[voter].map({ $0.time < now }) ?? true {
      contacts[voter] = (now, vote.run, true)
    }
    noteSign(of: voter, run: vote.run, at: now)
    guard vote.digest == voters.digest, renewal.digest == voters.digest else { return }
    for (name, run) in vote.heard { noteSign(of: name, run: run, at: now) }
    if !hasLease(at: now) {
      absences = absences.filter { $0.value.cause != .silent }
      guard isSynced else { return }
    }
    if vote.isGranted {
      grants[voter] = max(grants[voter] ?? sentAt, sentAt + (renewal.isRestarting ? Self.restartTime : .zero))
    }
    for (name, absence) in vote.absences where absence.cause != .silent { learn(absence, of: name, at: now) }
    renew(at: now)
    // A response that has waited for long says nothing about the present.
    guard now - sentAt < Self.evidenceTime else { return }
    for (name, absence) in vote.absences where absence.cause == .silent { learn(absence, of: name, at: now) }
    for suspect in vote.silent { noteConfirmation(of: suspect, by: voter, sentAt: sentAt, at: now) }
  }

  private mutating func noteConfirmation(
    of suspect: MemberName, by voter: MemberName, sentAt: Duration, at now: Duration
  ) {
    confirmations[suspect, default: [:]][voter] = sentAt
    let recent = confirmations[suspect, default: [:]].filter { now - $0.value < Self.evidenceTime }
    guard voters.isMajority(Set(recent.keys)), hasLease(at: now), absences[suspect] == nil else { return }
    absences[suspect] = Absence(.silent)
    confirmations[suspect] = nil
  }

  // MARK: Voting

  package mutating func vote(on renewal: Renewal, at now: Duration) -> Vote {
    let node = renewal.node
    let time = now + (renewal.isRestarting ? Self.restartTime : .zero)
    let earlier = contacts[node].flatMap { $0.run == renewal.run ? $0.time : nil }
    contacts[node] = (max(time, earlier ?? time), renewal.run, renewal.hasLease)
    noteSign(of: node, run: renewal.run, at: now)
    if restarting[node]?.run != renewal.run { restarting[node] = nil }
    var vote = Vote(run: run, digest: voters.digest)
    vote.isRestarting = isRestarting
    guard renewal.digest == voters.digest else { return vote }
    if renewal.isRestarting, restarting[node] == nil { restarting[node] = (renewal.run, time) }
    vote.isGranted = refusals[node].map { $0 <= now } ?? true
    vote.silent = renewal.suspects.filter { $0 != me && isSilent($0, at: now) }
    for suspect in vote.silent { confirm(suspect, at: now) }
    for name in renewal.absent {
      if let contact = contacts[name], now - contact.time < length { vote.heard[name] = contact.run }
    }
    vote.absences = absences.filter {
      !renewal.absent.contains($0.key) && ($0.value.cause != .silent || hasLease(at: now))
    }
    return vote
  }

  private func isSilent(_ peer: MemberName, at now: Duration) -> Bool {
    let assumed = assuming.peers.contains(peer) ? assuming.until : silenceStart
    return now - max(silenceStart, assumed, contacts[peer]?.time ?? silenceStart) >= length
  }

  private mutating func confirm(_ suspect: MemberName, at now: Duration) { refusals[suspect] = now + Self.refusalTime }

  // MARK: Absences

  /// Notes that this node has seen a process leave, or crash.
  package mutating func noteStop(of name: MemberName, _ absence: Absence, at now: Duration) {
    guard voters.states[name] != nil, name != me, contacts[name].map({ $0.run <= absence.run }) ?? true else { return }
    (absences[name], restarting[name]) = (absence, nil)
    renew(at: now)
  }

  /// Notes that the host of a crashed voter still refuses its port.
  package mutating func noteRefusedPort(of name: MemberName, sentAt: Duration, at now: Duration) {
    guard absences[name]?.cause == .crashed else { return }
    refusedPorts[name] = sentAt
    renew(at: now)
  }

  /// Takes over what a peer, or a majority's list of members, knows of a voter.
  package mutating func learn(_ absence: Absence, of name: MemberName, at now: Duration) {
    guard name != me, absences[name] == nil, voters.states[name] != nil else { return }
    let recent = [returns[name], absence.cause == .silent ? contacts[name]?.time : nil].compactMap(\.self)
    guard recent.allSatisfy({ now - $0 >= length }) else { return }
    if absence.cause != .silent { return noteStop(of: name, absence, at: now) }
    if hasLease(at: now) { absences[name] = absence }
  }

  /// Notes that a process of a peer is alive. A late message of a process that has stopped changes nothing.
  package mutating func noteSign(of name: MemberName, run: UInt64, at now: Duration) {
    guard let absence = absences[name], absence.cause == .silent || absence.run != run else { return }
    (absences[name], refusedPorts[name], returns[name]) = (nil, nil, now)
  }

  // MARK: Changes of the voters

  /// What this node has to write into its own record; `nil` for nothing.
  package func ownState(at now: Duration) -> Voters.State? {
    switch voters.states[me] {
    case nil: voters.isEmpty ? .voting : .joining
    // The votes show that a majority knows of it, and so counts it against any majority without it. A voter that
    // has left meanwhile could not lend it its vote, and would still be a majority alone.
    case .joining:
      voters.isEmpty || voters.isMajority(Set(grants.keys).subtracting(absences.keys).union([me])) ? .voting : nil
    case .lent: voters.holder(of: me) == me ? .voting : nil
    case .voting: nil
    }
  }

  /// Returns the peer to which this node has to lend its votes before it stops; `nil` if the others need none.
  /// - Parameter staying: the peers that have just responded, and are not stopping.
  package func borrower(among staying: Set<MemberName>) -> MemberName? {
    guard voters.states[me] == .voting, !voters.isMajority(staying) else { return nil }
    return staying.filter { voters.states[$0] == .voting }.min()
  }

  /// Whether this node holds a peer's vote. It returns that after it has sent the peer its state.
  package func holdsVote(of peer: MemberName) -> Bool { peer != me && voters.holder(of: peer) == me }
}

import ExactText

/// The membership protocol as a value: SWIM (Das, Gupta and Motivala, "SWIM: scalable weakly-consistent infection-style
/// process group membership protocol", 2002) with Lifeguard (Dadgar, Phillips and Currey, "Lifeguard: local health
/// awareness for more accurate failure detection", 2018).
///
/// The time and the random seed come in as arguments; side effects go out as directives. This type applies updates and
/// wires the following parts, each of which keeps its state private:
///
/// | part | responsibility |
/// | --- | --- |
/// | `MemberTable` | tracks the members and their states |
/// | `FailureDetector` | probes peers and times out suspicions |
/// | `Dissemination` | queues updates for gossip |
/// | `AntiEntropy` | detects and repairs diverged state |
/// | `NameConflict` | detects another process with this member's name |
/// | `ReplicatedFacts` | holds runner claims and records |
public struct SWIM: Sendable {
  /// Versions of the protocol, lowest and highest, that this program speaks. They share their encodings;
  /// `ClusterFeature` lists what each adds.
  public static let supportedProtocols: ClosedRange<UInt8> = 9...10
  /// The valid range of `maximumPacketBytes`. The minimum holds a probe with one update and one claim.
  public static let packetBytes = 1300...1400

  /// The state that all parts share, including the `MemberTable` and the `Dissemination`.
  private var context: ProtocolContext
  private var detector = FailureDetector()
  private var antiEntropy: AntiEntropy
  private var conflict = NameConflict()
  private var incompatible = IncompatibleMembers()
  private var facts: ReplicatedFacts
  private var hasLeft = false
  /// The latest that peers have reported about an earlier process with this member's name.
  package private(set) var predecessor: Member?
  private var nextProbe: Duration
  private var nextGossip: Duration
  private var nextPushPull: Duration

  /// Creates the state of a member that knows only itself.
  /// - Precondition: the name and the profile's strings are within their length limits.
  /// - Parameters:
  ///   - incarnation: higher than any that this member had before.
  ///   - maximumPacketBytes: the largest packet before encryption; a real node subtracts `Keyring.overhead` from 1,400.
  ///   - records: the rules of the kinds of records.
  ///   - seed: seeds all of the protocol's random choices.
  ///   - now: the monotonic time, from any origin.
  ///   - date: the wall-clock time at `now`, in milliseconds since 1970. The default is an arbitrary date for
  ///     simulations.
  public init(
    name: MemberName, profile: MemberProfile, incarnation: Incarnation = Incarnation(1),
    settings: GossipSettings = .lan, maximumPacketBytes: Int = 1400, records: RecordRules = RecordRules(), seed: UInt64,
    now: Duration, date: UInt64 = 1 << 41
  ) {
    precondition((1...MemberName.maximumBytes).contains(name.rawValue.utf8.count) && profile.isValid)
    precondition(Self.packetBytes.contains(maximumPacketBytes))
    let me = Member(name: name, profile: profile, incarnation: incarnation, state: .alive, since: now)
    context = ProtocolContext(
      me: me, settings: settings, maximumPacketBytes: maximumPacketBytes, seed: seed, now: now, date: date)
    antiEntropy = AntiEntropy(at: now, settings: settings)
    facts = ReplicatedFacts(rules: records)
    // Add jitter, so that members that start together do not send in lockstep.
    nextProbe = now + settings.probeInterval * Double.random(in: 0..<1, using: &context.generator)
    nextGossip = now + settings.gossipInterval * Double.random(in: 0..<1, using: &context.generator)
    nextPushPull = now + settings.pushPullInterval * Double.random(in: 0..<1, using: &context.generator)
    context.dissemination.add(context.update(of: me))
  }

  // MARK: Queries

  /// The local member's name.
  public var name: MemberName { context.name }
  /// The protocol's parameters, fixed at creation.
  public var settings: GossipSettings { context.settings }
  /// The local member's entry in the member table.
  public var me: Member { context.me }
  /// All known members, including this one, sorted by name.
  public var members: [Member] { context.members.all }
  var membersRevision: UInt64 { context.members.revision }
  /// The local view of a member; `nil` if it is unknown or forgotten.
  public subscript(name: MemberName) -> Member? {
    // Inlined, or each forwarded call would copy the whole state.
    @inline(__always) get { context.members[name] }
  }
  /// The number of alive and suspected members, including this one.
  public var present: Int { context.members.presentCount }
  /// The winning claims, sorted by runner name, including removals that have not expired.
  public var claims: [RunnerClaim] { facts.claims.all }
  /// Returns the winning claim for a runner, which may be a removal.
  public func claim(of runner: String) -> RunnerClaim? { facts.claims[ExactText(runner)] }
  /// All records, including tombstones that have not expired.
  public var records: RecordMap { facts.records }
  package var oldRemovals: OldRemovals { facts.oldRemovals }
  /// Lifeguard's local health score, as shown to operators; 0 is healthy.
  public var healthScore: Int { context.health.score }
  /// How many updates, claims and records were rejected for an implausibly high counter.
  public var rejectedCounters: Int { context.rejectedCounters }
  /// Counts of the suspicions, failures and refutations that this member has seen.
  public var verdicts: Verdicts { context.verdicts }

  /// Seed addresses. A seed is contacted periodically unless a present member has its address.
  public var seeds: [MemberAddress] {
    get { antiEntropy.seeds }
    set { antiEntropy.seeds = newValue }
  }

  /// Returns since when a present member has not responded to direct probes, which indicates packet loss between it and
  /// this member. Returns `nil` unless it has missed several in a row.
  public func unansweredSince(_ target: MemberName) -> Duration? {
    context.excused.contains(target) ? nil : context.members[target].flatMap(detector.unansweredSince)
  }

  /// The full replicated state, for a push-pull.
  public var state: MembershipState {
    MembershipState(
      updates: members.map(context.update(of:)), claims: facts.agedClaims(at: context.now), records: facts.records.all)
  }

  /// A hash that is equal for members with the same replicated state.
  var digest: UInt64 { context.members.digest &+ facts.digest }
  /// The digest to send in an acknowledgement; `nil` while a recent change may still be spreading.
  private var stableDigest: UInt64? {
    hasPendingGossip || context.now - context.lastChange < settings.convergenceTime ? nil : digest
  }
  var hasPendingGossip: Bool { !context.dissemination.isEmpty }
  var isProbing: Bool { detector.isProbing }
  var date: UInt64 { context.date }
  /// The highest incarnation, epoch, revision or record version that is currently acceptable.
  var highestCounter: UInt64 { Self.highestCounter(at: date) }

  // MARK: Time

  /// Resynchronises with the wall clock, which may have been adjusted.
  /// - Parameter date: in milliseconds since 1970.
  public mutating func set(date: UInt64, at time: Duration) { context.set(date: date, at: time) }

  /// The time at which `advance` must next be called.
  public var nextDeadline: Duration {
    let periodic = min(nextPushPull, nextProbe)
    return isAtRest ? periodic : min(periodic, nextGossip, detector.nextDeadline ?? nextGossip)
  }

  /// Whether there is nothing to gossip and no timeout runs, so that gossip rounds need not wake this member.
  private var isAtRest: Bool { !hasPendingGossip && detector.nextDeadline == nil }

  /// Runs the timeouts, probes, gossip and push-pulls that are due. A late call does not make up for missed rounds.
  public mutating func advance(to time: Duration) -> [Directive] {
    proceed(to: time)
    while let update = detector.advance(&context) { apply(update) }
    if context.now >= nextProbe {
      // Probes go out together, because waking up costs more than a packet. An unhealthy member spaces them evenly
      // instead, or its stretched interval would leave it without any probe for many seconds.
      let count = healthScore > 0 ? 1 : max(1, min(settings.parallelProbes, present - 1))
      for _ in 0..<count { detector.startProbe(&context) }
      nextProbe = context.now + context.health.scaled(settings.probeInterval) * count / settings.parallelProbes
    }
    if context.now >= nextGossip {
      context.gossip()
      nextGossip = context.now + settings.gossipInterval
    }
    if context.now >= nextPushPull {
      antiEntropy.pushPull(&context)
      let voters = settings.keepsVoters ? facts.records.voters.states : [:]
      for name in context.reapMembers(except: { voters[$0] != nil }) { detector.forget(name) }
      facts.reap(context)
      nextPushPull = context.now + settings.pushPullInterval(members: present)
    }
    return context.takeDirectives()
  }

  /// Advances the clock at the start of every call. If the call is very late, the process was stopped, suspended or
  /// starved, so the failure detector's deadlines are extended.
  private mutating func proceed(to time: Duration) {
    // The rounds that a member at rest has slept through were empty, and count as done.
    while nextGossip <= min(time, nextProbe), isAtRest { nextGossip += settings.gossipInterval }
    // A call is due at `nextGossip` at the latest, so any time beyond it is time in which this process did not run.
    let lateness = time - nextGossip
    context.proceed(to: time)
    guard lateness > settings.pauseTolerance else { return }
    context.health.add(1)
    detector.postpone(by: lateness, context)
    nextGossip = context.now
  }

  // MARK: Packets and links

  /// Applies a decoded packet's gossip and handles its message.
  /// - Parameter sender: the packet's source address, which is not authenticated.
  public mutating func receive(_ packet: Packet, from sender: MemberAddress, at time: Duration) -> [Directive] {
    proceed(to: time)
    for update in packet.updates { apply(update) }
    for claim in packet.claims { facts.apply(claim, &context) }
    for record in packet.records { apply(record) }
    switch packet.message {
    case .ping(let number, let target):
      if target == name && !hasLeft && !conflict.consumeOwnPing(number) {
        // A sender that suspects this member needs the refutation.
        let refutation = packet.accuses(name) ? context.update(of: me) : nil
        context.send(.acknowledge(number), to: sender, first: refutation, digest: stableDigest)
      }
    case .pingRequest(let number, let target, let address):
      detector.relay(number, target, address, for: sender, isSuspected: packet.accuses(target), &context)
    case .crashPingRequest(let number, let target, let address):
      detector.relay(number, target, address, for: sender, isUrgent: true, &context)
    case .acknowledge(let number):
      if let theirs = packet.digest, let mine = stableDigest, let peer = detector.target(of: number) {
        antiEntropy.compare(theirs, with: mine, of: peer, &context)
      }
      acknowledge(number, by: sender)
    case .negative(let number): detector.noteNegativeAck(number, by: sender)
    case nil: break
    }
    return context.takeDirectives()
  }

  /// Reports that a `probeByPeerLink` got a response.
  public mutating func acknowledged(_ number: ProbeNumber, at time: Duration) -> [Directive] {
    proceed(to: time)
    acknowledge(number, by: nil)
    return context.takeDirectives()
  }

  private mutating func acknowledge(_ number: ProbeNumber, by sender: MemberAddress?) {
    guard let other = conflict.acknowledge(number) else { return detector.acknowledge(number, by: sender, &context) }
    context.emit(.nameConflict(other))
    // Two live processes have this name, for example after a partition healed, and one must stop. The one with the
    // smaller address raises its incarnation: its update then overrides the other's, and so reaches the other process
    // and shows it the conflict. Addresses break the tie because both processes order them the same way, whereas their
    // clocks may disagree.
    if me.profile.address < other.profile.address { raiseIncarnation(above: other.incarnation) }
  }

  /// Probes a member whose peer link broke without a leave announcement.
  public mutating func linkLost(_ target: MemberName, at time: Duration) -> [Directive] {
    proceed(to: time)
    detector.linkLost(target, &context)
    return context.takeDirectives()
  }

  /// Declares a member failed whose process has certainly exited.
  /// - Parameter run: that process's `MemberProfile.startedAt`.
  package mutating func noteExit(of target: MemberName, run: UInt64, at time: Duration) -> [Directive] {
    proceed(to: time)
    if let member = self[target], member.isPresent, member.profile.startedAt == run,
      let update = context.accusation(.failed, of: target)
    {
      apply(update)
    }
    return context.takeDirectives()
  }

  /// Sets whether a member's silence is expected, so that this one does not accuse it.
  package mutating func setExcused(_ member: MemberName, _ isExcused: Bool) {
    if isExcused { context.excused.insert(member) } else { context.excused.remove(member) }
    detector.endProbes(of: member)
  }

  // MARK: Local changes

  /// Publishes a changed local profile, such as a drain or a new address, under a new incarnation. A member that has
  /// left keeps its last one.
  /// - Precondition: the profile's strings are within their length limits.
  public mutating func update(_ profile: MemberProfile, at time: Duration) -> [Directive] {
    precondition(profile.isValid)
    proceed(to: time)
    guard profile != me.profile, !hasLeft else { return [] }
    raiseIncarnation(above: me.incarnation, profile: profile)
    context.emit(.changed(me))
    return context.takeDirectives()
  }

  /// Marks this member as having left. Subsequent calls of `advance` gossip that.
  public mutating func leave(at time: Duration) -> [Directive] {
    proceed(to: time)
    hasLeft = true
    var me = me
    me.state = .left
    me.since = context.now
    context.publish(me: me)
    return context.takeDirectives()
  }

  /// Publishes a claim that takes, changes or removes a runner. Does nothing if a known claim overrides it.
  public mutating func claim(_ claim: RunnerClaim, at time: Duration) -> [Directive] {
    proceed(to: time)
    facts.apply(claim, &context)
    return context.takeDirectives()
  }

  /// Publishes a record. Does nothing if a known record overrides it.
  public mutating func record(_ record: Record, at time: Duration) -> [Directive] {
    proceed(to: time)
    apply(record)
    return context.takeDirectives()
  }

  /// Restores records from disk without gossiping them.
  public mutating func restore(_ records: [Record]) {
    for record in records {
      // If a record says that this member is to be forgotten, the member must raise its incarnation, or peers would
      // ignore it. A node can find such a record about itself on disk, for example if its records file was copied from
      // another node.
      if facts.restore(record, date: date), record.name.rawValue.isExactly(name.rawValue) { applyForgetRecord(record) }
    }
  }

  /// Merges the state that a peer sent in a push-pull. This is also how a member joins.
  public mutating func merge(_ state: MembershipState, at time: Duration) -> [Directive] {
    proceed(to: time)
    // A joining member learns only what the cluster already knows, so it need not gossip it.
    context.isJoining = context.members.count == 1
    defer { context.isJoining = false }
    for var update in state.updates {
      // Downgrade a second-hand failure to a suspicion, so that the member can refute it.
      if update.state == .failed && self[update.name]?.isPresent == true {
        update.state = .suspect
        update.age = 0
      }
      apply(update)
    }
    for claim in state.claims { facts.apply(claim, &context) }
    for record in state.records { apply(record) }
    return context.takeDirectives()
  }

  // MARK: Updates

  private mutating func apply(_ update: MemberUpdate) {
    if context.rejectsCounters(update.incarnation.rawValue, of: "member \(update.name)", by: update.source) { return }
    if update.name == name { return refuteIfWrong(update) }
    if incompatible.refuse(update, &context) { return }
    let known = self[update.name]
    if let known {
      if update.state == .suspect && known.state == .suspect && update.incarnation == known.incarnation {
        if detector.confirm(update, at: context.now) { context.dissemination.add(update) }
        return
      }
      guard update.overrides(known) else { return }
    } else {
      guard !settings.isTooOldToLearn(age: update.age) || isKept(update.name),
        !isForgotten(update.name, update.incarnation)
      else { return }
    }
    let member = context.learn(update)
    context.verdicts.count(member, from: known)
    detector.changed(member, from: known, by: update.source, context)
    context.rebroadcast(update)
    if member != known { context.emit(.changed(member)) }
    dropIfForgotten(member)
  }

  /// Refutes an incorrect update about this member by gossiping a higher incarnation (SWIM, §4.2). Being suspected
  /// suggests that this member is slow, so it also worsens the health score.
  private mutating func refuteIfWrong(_ update: MemberUpdate) {
    conflict.examine(update, &context)
    if update.profile.startedAt != me.profile.startedAt, predecessor.map(update.overrides) ?? true {
      predecessor = update.aliveMember(since: context.now - .seconds(Int64(update.age)))
      predecessor?.state = update.state
    }
    // Refute a wrong profile too: within one incarnation, peers keep whichever profile they received first.
    let isWrong = update.state != me.state && !(hasLeft && update.state == .failed) || update.profile != me.profile
    guard update.incarnation >= me.incarnation, isWrong || update.incarnation > me.incarnation else { return }
    // `left` overrides every other state, and a higher incarnation would outlive the record that has a member forgotten.
    if hasLeft, update.incarnation == me.incarnation { return context.publish(me: me) }
    if update.state == .suspect || update.state == .failed {
      context.health.add(1)
      context.verdicts.refuted()
    }
    raiseIncarnation(above: update.incarnation)
  }

  private mutating func raiseIncarnation(above other: Incarnation, profile: MemberProfile? = nil) {
    var me = me
    me.incarnation = max(me.incarnation, other).next()
    if let profile { me.profile = profile }
    context.publish(me: me)
  }

  // MARK: Records

  private mutating func apply(_ record: Record) {
    if facts.apply(record, &context) { applyForgetRecord(record) }
  }

  /// Applies a `forgottenMember` record and ignores other kinds. If the record names this member, raises the
  /// incarnation, because peers now ignore the earlier ones.
  private mutating func applyForgetRecord(_ record: Record) {
    guard let incarnation = record.forgottenIncarnation else { return }
    let subject = MemberName(record.name.rawValue)
    if subject == name {
      guard !hasLeft, me.incarnation <= incarnation, incarnation.rawValue < highestCounter else { return }
      raiseIncarnation(above: incarnation)
    } else if let member = self[subject] {
      dropIfForgotten(member)
    }
  }

  /// Whether updates about this incarnation are obsolete because an operator had the member forgotten.
  private func isForgotten(_ name: MemberName, _ incarnation: Incarnation) -> Bool {
    facts.records.forgottenIncarnation(of: name).map { $0.rawValue <= highestCounter && incarnation <= $0 } ?? false
  }

  /// Whether a member stays known however long it is gone.
  func isKept(_ name: MemberName) -> Bool { settings.keepsVoters && facts.records.isVoter(name) }

  private mutating func dropIfForgotten(_ member: Member) {
    guard !member.isPresent, isForgotten(member.name, member.incarnation) else { return }
    detector.forget(member.name)
    context.forget(member.name)
    context.emit(.forgotten(member.name))
  }

  // MARK: Simulation

  /// Copies another member's table and drops pending updates, to simulate an established cluster. The copies share
  /// storage, which allows ten thousand members. A real node joins through `merge`.
  package mutating func copyMembers(from other: SWIM) { context.copyMembers(from: other.context) }
}

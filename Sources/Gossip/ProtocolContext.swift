/// The state that the parts of `SWIM` share: the time, the random generator, the member table, pending gossip and the
/// directives of the current call. Each part receives it as an argument and keeps its own state private.
struct ProtocolContext: Sendable {
  let name: MemberName
  let settings: GossipSettings
  /// The monotonic time of the current call.
  private(set) var now: Duration
  /// The wall-clock time at the origin of `now`.
  private var dateAtZero: Duration
  var generator: SeededGenerator
  var health: LocalHealth
  private(set) var members: MemberTable
  var dissemination: Dissemination
  /// Whether this member is merging its first push-pull, whose contents the other members already have.
  var isJoining = false
  /// The members whose silence is expected.
  var excused: Set<MemberName> = []
  /// When the replicated state last changed.
  private(set) var lastChange: Duration
  /// How many updates, claims and records were rejected for an implausibly high counter.
  private(set) var rejectedCounters = 0
  /// Counts of suspicions, failures and refutations, for metrics.
  var verdicts = Verdicts()
  private var lastProbeNumber: UInt32
  private var directives: [SWIM.Directive] = []

  init(me: Member, settings: GossipSettings, maximumPacketBytes: Int, seed: UInt64, now: Duration, date: UInt64) {
    name = me.name
    self.settings = settings
    self.now = now
    dateAtZero = .milliseconds(Int64(clamping: date)) - now
    generator = SeededGenerator(seed: seed)
    health = LocalHealth(maximum: settings.maximumHealthScore)
    members = MemberTable(me: me)
    dissemination = Dissemination(maximumPacketBytes: maximumPacketBytes)
    lastChange = now
    lastProbeNumber = UInt32.random(in: 0...UInt32.max, using: &generator)
  }

  // MARK: Time

  /// The local wall-clock time, in milliseconds since 1970. It is used only to expire records and to bound counters,
  /// never to decide which of two updates, claims or records wins.
  var date: UInt64 {
    let (seconds, attoseconds) = (now + dateAtZero).components
    return UInt64(clamping: seconds * 1000 + attoseconds / 1_000_000_000_000_000)
  }

  /// Resynchronises with the wall clock, which may have been adjusted.
  mutating func set(date: UInt64, at time: Duration) {
    dateAtZero = .milliseconds(Int64(clamping: date)) - time
  }

  /// Advances `now`, which never goes back.
  mutating func proceed(to time: Duration) { now = max(now, time) }

  // MARK: Members

  var me: Member { members.me }

  /// Changes this member's own entry and gossips it.
  mutating func publish(me: Member) {
    members.set(me: me)
    dissemination.add(update(of: me))
    noteChange()
  }

  /// Applies an update about a peer to the member table.
  /// - Returns: the member as it is known now.
  mutating func learn(_ update: MemberUpdate) -> Member {
    noteChange()
    return members.apply(update, at: now, reapAfter: settings.reapAfter, using: &generator)
  }

  mutating func forget(_ name: MemberName) {
    members.forget(name)
    dissemination.remove(name)
    noteChange()
  }

  /// Removes members that departed more than `reapAfter` ago.
  /// - Returns: their names.
  mutating func reapMembers(except isKept: (MemberName) -> Bool) -> [MemberName] {
    members.reap(before: now - settings.reapAfter, except: isKept)
  }

  mutating func noteChange() { lastChange = now }

  mutating func takeProbeTarget() -> MemberName? { members.takeProbeTarget(using: &generator) }

  /// Picks random proxies for an indirect probe of `target`.
  mutating func chooseProxies(for target: MemberName) -> [Member] {
    generator.choose(settings.indirectProbes + 1, of: members.presentOthers).filter { $0 != target }
      .prefix(settings.indirectProbes).compactMap { members[$0] }
  }

  /// See `SWIM.copyMembers`.
  mutating func copyMembers(from other: ProtocolContext) {
    members.copyMembers(from: other.members, using: &generator)
    lastChange = now - settings.convergenceTime
    dissemination.dropUpdates()
  }

  // MARK: Updates

  /// Returns an update with a member's current state and this member as its source.
  func update(of member: Member) -> MemberUpdate {
    var update = MemberUpdate(
      name: member.name, state: member.state, incarnation: member.incarnation, profile: member.profile, source: name)
    if update.isGone { update.age = UInt32(clamping: (now - member.since).components.seconds) }
    return update
  }

  /// Returns an update that reports `target` as suspected or failed, or `nil` if the target is unknown.
  func accusation(_ state: MemberState, of target: MemberName) -> MemberUpdate? {
    guard let member = members[target], !excused.contains(target) else { return nil }
    var update = update(of: member)
    update.state = state
    return update
  }

  /// Enqueues an item for gossip, except while joining, when the other members already have it.
  mutating func rebroadcast(_ update: MemberUpdate) { if !isJoining { dissemination.add(update) } }
  mutating func rebroadcast(_ claim: RunnerClaim) { if !isJoining { dissemination.add(claim) } }
  mutating func rebroadcast(_ record: Record) { if !isJoining { dissemination.add(record) } }

  /// Returns whether a counter (an incarnation, epoch, revision or record version) is implausibly high, and reports it
  /// if so. Both received and locally published items pass through this check.
  mutating func rejectsCounters(_ counters: UInt64..., of subject: @autoclosure () -> String, by source: MemberName)
    -> Bool
  {
    guard let value = counters.first(where: { $0 > SWIM.highestCounter(at: date) }) else { return false }
    rejectedCounters += 1
    emit(.counterRejected(SWIM.RejectedCounter(subject: subject(), value: value, source: source)))
    return true
  }

  // MARK: Packets

  mutating func takeProbeNumber() -> ProbeNumber {
    lastProbeNumber &+= 1
    return ProbeNumber(lastProbeNumber)
  }

  mutating func send(_ packet: Packet, to address: MemberAddress) { emit(.send(packet, to: address)) }

  /// Sends a message and piggybacks as much gossip as fits.
  /// - Parameter first: an update that goes into the packet ahead of the pending gossip, so that it is never left out.
  mutating func send(_ message: Message, to address: MemberAddress, first: MemberUpdate? = nil, digest: UInt64? = nil) {
    send(dissemination.packet(message, first: first, digest: digest, limit: retransmissions), to: address)
  }

  mutating func ping(_ target: MemberName, _ number: ProbeNumber) {
    guard let member = members[target] else { return }
    send(.ping(number, target: target), to: member.profile.address, first: suspicion(of: target))
  }

  /// Returns the suspicion to send to a suspect so that it can refute it (Lifeguard, §III-C, "buddy system").
  func suspicion(of target: MemberName) -> MemberUpdate? {
    guard let member = members[target], member.state == .suspect, settings.usesBuddySystem else { return nil }
    return update(of: member)
  }

  /// Sends the same updates to a few peers, which in a small cluster reaches nearly everyone at once. Also sends to one
  /// recently failed member, which may be alive and need to refute its failure.
  mutating func gossip() {
    guard !dissemination.isEmpty else { return }
    let present = generator.choose(settings.gossipFanout, of: members.presentOthers)
    let failed = members.failed(since: now - settings.gossipToTheDead)
    let packets = dissemination.packets(
      atMost: settings.gossipPackets, copies: max(1, present.count), limit: retransmissions)
    for name in present { for packet in packets { send(packet, to: members[name]!.profile.address) } }
    for name in generator.choose(1, of: failed) {
      if let packet = packets.first { send(packet, to: members[name]!.profile.address) }
    }
  }

  private var retransmissions: Int { settings.retransmissions(members: members.presentCount) }

  mutating func emit(_ directive: SWIM.Directive) { directives.append(directive) }

  mutating func takeDirectives() -> [SWIM.Directive] {
    defer { directives = [] }
    return directives
  }
}

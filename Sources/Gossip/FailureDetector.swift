/// Detects failed peers through regular probes, crash probes (`CrashProbes`) and suspicion timeouts, and probes on
/// behalf of other members. It reports each result as an ordinary `MemberUpdate`, which `SWIM` applies.
struct FailureDetector: Sendable {
  private var probes = Probes()
  /// The probes that this member makes as a proxy for others.
  private var relays = Relays()
  /// Fast probes of members whose peer link broke.
  private var crashProbes = CrashProbes()
  private var suspicions = Suspicions()

  /// Whether a regular probe is in flight; crash probes and probes as a proxy do not count.
  var isProbing: Bool { !probes.isEmpty }

  /// The time at which `advance` must next be called.
  var nextDeadline: Duration? {
    func earlier(_ a: Duration?, _ b: Duration?) -> Duration? { if let a, let b { min(a, b) } else { a ?? b } }
    return earlier(
      earlier(probes.nextDeadline, relays.nextDeadline), earlier(crashProbes.nextDeadline, suspicions.nextEvent))
  }

  /// See `SWIM.unansweredSince`.
  func unansweredSince(_ member: Member) -> Duration? { probes.unansweredSince(member) }

  /// Returns the target of a regular probe that is in flight.
  func target(of number: ProbeNumber) -> MemberName? { probes.target(of: number) }

  mutating func startProbe(_ context: inout ProtocolContext) { probes.start(&context) }

  /// Probes a member whose peer link broke without a leave announcement.
  mutating func linkLost(_ target: MemberName, _ context: inout ProtocolContext) { crashProbes.start(target, &context) }

  /// Handles expired deadlines.
  /// - Returns: a suspicion or a failure. Apply it and call again until the result is `nil`.
  mutating func advance(_ context: inout ProtocolContext) -> MemberUpdate? {
    while let event = suspicions.next(at: context.now) {
      switch event {
      case .ping(let name, let number?): context.ping(name, number)
      case .ping(let name, nil):
        let number = context.takeProbeNumber()
        suspicions.expect(number, from: name)
        context.ping(name, number)
        context.emit(.probeByPeerLink(number, name))
      case .fail(let name):
        if let update = context.accusation(.failed, of: name) { return update }
      }
    }
    if let silent = probes.advance(&context) { return context.accusation(.suspect, of: silent) }
    relays.advance(&context)
    return crashProbes.advance(&context)
  }

  // MARK: Packets

  /// Probes a target on behalf of another member.
  /// - Parameters:
  ///   - isSuspected: whether the requester suspects the target.
  ///   - isUrgent: whether the requester's peer link to the target broke, so that this is part of a crash probe.
  mutating func relay(
    _ number: ProbeNumber, _ target: MemberName, _ address: MemberAddress, for requester: MemberAddress,
    isSuspected: Bool = false, isUrgent: Bool = false, _ context: inout ProtocolContext
  ) {
    relays.start(number, target, address, for: requester, isSuspected: isSuspected, isUrgent: isUrgent, &context)
  }

  /// - Parameter sender: the packet's source address; `nil` if the response came over the peer link.
  mutating func acknowledge(_ number: ProbeNumber, by sender: MemberAddress?, _ context: inout ProtocolContext) {
    if crashProbes.acknowledge(number) || suspicions.answered(number, at: context.now) { return }
    if !relays.acknowledge(number, &context) { probes.acknowledge(number, by: sender, &context) }
  }

  /// Handles a negative acknowledgement: the proxy is alive but got no response from the target.
  mutating func noteNegativeAck(_ number: ProbeNumber, by proxy: MemberAddress) {
    crashProbes.noteNegativeAck(number, by: proxy)
    probes.noteNegativeAck(number)
  }

  // MARK: Member state changes

  /// Records another member's confirmation of an existing suspicion.
  /// - Returns: whether the confirmation should be gossiped.
  mutating func confirm(_ suspicion: MemberUpdate, at now: Duration) -> Bool {
    suspicions.confirm(suspicion.name, by: suspicion.source, at: now)
  }

  /// Updates probes and suspicions after a member changed.
  /// - Parameter source: the member that reported the change.
  mutating func changed(_ member: Member, from known: Member?, by source: MemberName, _ context: ProtocolContext) {
    if known?.isPresent == true && !member.isPresent { probes.end(of: member.name) }
    if member.state == .suspect {
      suspicions.begin(Self.suspicion(by: source, context), of: member.name)
    } else if known?.state == .suspect {
      suspicions.end(of: member.name)
    }
  }

  private static func suspicion(by accuser: MemberName, _ context: ProtocolContext) -> Suspicion {
    let (settings, present) = (context.settings, context.members.presentCount)
    let minimum = settings.suspicionMinimum(members: present)
    // Expect no confirmations if the cluster is too small to provide enough of them.
    // The suspect and its accuser cannot confirm, hence the 2.
    let expected = present - 2 < settings.suspicionConfirmations ? 0 : settings.suspicionConfirmations
    return Suspicion(
      by: accuser, at: context.now, minimum: minimum, maximum: minimum * settings.suspicionMaximumMultiplier,
      expected: expected, lead: settings.probeInterval, finalPings: settings.finalPings(members: present))
  }

  mutating func endProbes(of member: MemberName) { probes.end(of: member) }

  mutating func forget(_ member: MemberName) {
    probes.forget(member)
    suspicions.end(of: member)
  }

  /// Extends all deadlines after this process was paused. Responses that arrived meanwhile are still unread, so peers
  /// must not be suspected for their silence.
  mutating func postpone(by pause: Duration, _ context: ProtocolContext) {
    probes.postpone(by: pause)
    relays.postpone(by: pause)
    crashProbes.postpone(by: pause)
    suspicions.postpone(by: pause, atLeastUntil: context.now + context.settings.probeInterval)
  }
}

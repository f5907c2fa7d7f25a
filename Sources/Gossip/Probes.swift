/// This member's regular probes. Each pings its target directly, then falls back to proxies and the peer link (SWIM,
/// §3.1).
struct Probes: Sendable {
  private struct Probe {
    let number: ProbeNumber
    let target: MemberName
    /// The deadline of the direct probe; `nil` once proxies have been asked.
    var directUntil: Duration?
    /// When the target is suspected.
    var until: Duration
    /// The number of proxies that were asked.
    var proxies = 0
    /// The number of proxies that have not responded yet.
    var silentProxies = 0

    var nextDeadline: Duration { directUntil ?? until }
  }

  private var inFlight: [Probe] = []
  private var unanswered = UnansweredProbes()

  var isEmpty: Bool { inFlight.isEmpty }
  var nextDeadline: Duration? { inFlight.lazy.map(\.nextDeadline).min() }

  func target(of number: ProbeNumber) -> MemberName? { inFlight.first { $0.number == number }?.target }

  /// See `SWIM.unansweredSince`.
  func unansweredSince(_ member: Member) -> Duration? { unanswered.since(member) }

  /// Probes the next member.
  mutating func start(_ context: inout ProtocolContext) {
    guard let target = takeTarget(&context) else { return }
    let number = context.takeProbeNumber()
    inFlight.append(
      Probe(
        number: number, target: target, directUntil: context.now + context.health.scaled(context.settings.probeTimeout),
        until: context.now + context.health.scaled(context.settings.probeInterval)))
    context.ping(target, number)
  }

  /// Returns the next member that is not being probed. A new round may begin with those that ended the last one.
  private func takeTarget(_ context: inout ProtocolContext) -> MemberName? {
    for _ in 0...(2 * inFlight.count) {
      guard let target = context.takeProbeTarget() else { return nil }
      if !inFlight.contains(where: { $0.target == target }) { return target }
    }
    return nil
  }

  /// Starts indirect probes of targets that have not responded, and ends probes that have timed out.
  /// - Returns: a target that timed out. Call repeatedly until it returns `nil`.
  mutating func advance(_ context: inout ProtocolContext) -> MemberName? {
    for index in inFlight.indices {
      guard let until = inFlight[index].directUntil, context.now >= until else { continue }
      inFlight[index].directUntil = nil
      inFlight[index].proxies = Self.askProxies(inFlight[index], &context)
      inFlight[index].silentProxies = inFlight[index].proxies
    }
    while let index = inFlight.firstIndex(where: { context.now >= $0.until }) {
      let probe = inFlight.remove(at: index)
      let member = context.members[probe.target]
      unanswered.note(probe.target, member, isDirect: false, at: context.now)
      // If the proxies sent negative acknowledgements, only the target is silent, and this member is healthy. If they
      // are silent too, or there was none to ask, this member may be at fault, so its health score worsens.
      context.health.add(probe.proxies == 0 ? 1 : probe.silentProxies)
      if member?.isPresent == true { return probe.target }
    }
    return nil
  }

  /// Starts the indirect probe and returns the number of proxies.
  private static func askProxies(_ probe: Probe, _ context: inout ProtocolContext) -> Int {
    guard let member = context.members[probe.target] else { return 0 }
    let proxies = context.chooseProxies(for: probe.target)
    let request = Message.pingRequest(probe.number, target: member.name, address: member.profile.address)
    for proxy in proxies {
      context.send(request, to: proxy.profile.address, first: context.suspicion(of: probe.target))
    }
    context.emit(.probeByPeerLink(probe.number, member.name))
    return proxies.count
  }

  /// Completes the probe that an acknowledgement belongs to.
  /// - Parameter sender: the packet's source address; `nil` if the response came over the peer link.
  mutating func acknowledge(_ number: ProbeNumber, by sender: MemberAddress?, _ context: inout ProtocolContext) {
    guard let index = inFlight.firstIndex(where: { $0.number == number }) else { return }
    let probe = inFlight.remove(at: index)
    let member = context.members[probe.target]
    // Before proxies were asked only the target can have answered, from whatever address.
    let isDirect = sender != nil && (probe.directUntil != nil || sender == member?.profile.address)
    unanswered.note(probe.target, member, isDirect: isDirect, at: context.now)
    // An answered probe improves the score; lower is healthier.
    context.health.add(-1)
  }

  /// Handles a negative acknowledgement: the proxy is alive but got no response from the target.
  mutating func noteNegativeAck(_ number: ProbeNumber) {
    guard let index = inFlight.firstIndex(where: { $0.number == number }) else { return }
    inFlight[index].silentProxies = max(0, inFlight[index].silentProxies - 1)
  }

  /// Cancels the probes of a target.
  mutating func end(of target: MemberName) { inFlight.removeAll { $0.target == target } }

  mutating func forget(_ member: MemberName) { unanswered.forget(member) }

  /// Extends all deadlines by the time for which this process was paused.
  mutating func postpone(by pause: Duration) {
    for index in inFlight.indices {
      inFlight[index].directUntil? += pause
      inFlight[index].until += pause
    }
  }
}

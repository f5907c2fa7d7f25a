/// Probes that this member makes as a proxy, for others that got no answer from the target.
struct Relays: Sendable {
  private struct Relay {
    let requester: MemberAddress
    let number: ProbeNumber
    let target: MemberName
    /// Whether the requester suspects the target, and has to hear of a refutation.
    var isSuspected = false
    /// When the requester is told that there is no answer yet; `nil` once it was.
    var negativeAt: Duration?
    var until: Duration
    /// Where to ping again, and when: after a broken link the requester cannot wait for its next probe.
    var repeats: (address: MemberAddress, times: [Duration])?

    var nextDeadline: Duration { min(negativeAt ?? until, repeats?.times.first ?? until) }
  }

  private var inFlight: [ProbeNumber: Relay] = [:]

  var nextDeadline: Duration? { inFlight.values.lazy.map(\.nextDeadline).min() }

  /// Pings the target on behalf of the requester.
  /// - Parameter isSuspected: whether the requester suspects the target.
  mutating func start(
    _ number: ProbeNumber, _ target: MemberName, _ address: MemberAddress, for requester: MemberAddress,
    isSuspected: Bool, _ context: inout ProtocolContext
  ) {
    start(
      Relay(
        requester: requester, number: number, target: target, isSuspected: isSuspected,
        negativeAt: context.now + context.settings.probeTimeout * 0.8,
        until: context.now + context.settings.probeInterval),
      at: address, updates: [context.suspicion(of: target)].compactMap(\.self), &context)
  }

  /// Handles an urgent request after a broken link: sends three pings before the requester's deadline.
  mutating func startAtOnce(
    _ number: ProbeNumber, _ target: MemberName, _ address: MemberAddress, for requester: MemberAddress,
    _ context: inout ProtocolContext
  ) {
    let (now, interval) = (context.now, context.settings.crashPingInterval)
    start(
      Relay(
        requester: requester, number: number, target: target, negativeAt: now + interval * 3,
        until: now + context.settings.probeInterval, repeats: (address, [now + interval, now + interval * 2])),
      at: address, updates: [], &context)
  }

  private mutating func start(
    _ relay: Relay, at address: MemberAddress, updates: [MemberUpdate], _ context: inout ProtocolContext
  ) {
    // Cap the relays at what all members could legitimately request at once.
    guard inFlight.count < 4 * max(8, context.members.count) else { return }
    let number = context.takeNumber()
    inFlight[number] = relay
    context.send(Packet(.ping(number, target: relay.target), updates: updates), to: address)
  }

  /// - Returns: whether the number is that of a relay, whose requester gets the answer.
  mutating func acknowledge(_ number: ProbeNumber, _ context: inout ProtocolContext) -> Bool {
    guard let relay = inFlight.removeValue(forKey: number) else { return false }
    Self.answer(.acknowledge(relay.number), relay, &context)
    return true
  }

  mutating func advance(_ context: inout ProtocolContext) {
    // Sorted, so that runs with the same seed are reproducible.
    for (number, relay) in inFlight.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
      if let repeats = relay.repeats, let time = repeats.times.first, context.now >= time {
        inFlight[number]!.repeats!.times.removeAll { context.now >= $0 }
        context.send(Packet(.ping(number, target: relay.target)), to: repeats.address)
      }
      if let time = relay.negativeAt, context.now >= time {
        inFlight[number]!.negativeAt = nil
        Self.answer(.negative(relay.number), relay, &context)
      }
      if context.now >= relay.until { inFlight[number] = nil }
    }
  }

  /// Responds to the requester, adding the target's known state if the requester suspects it.
  private static func answer(_ message: Message, _ relay: Relay, _ context: inout ProtocolContext) {
    let known = relay.isSuspected ? context.members[relay.target].map(context.update(of:)) : nil
    context.send(Packet(message, updates: [known].compactMap(\.self)), to: relay.requester)
  }

  /// Extends the deadlines by the time for which this process was paused.
  mutating func postpone(by pause: Duration) {
    for number in inFlight.keys {
      inFlight[number]!.negativeAt? += pause
      inFlight[number]!.until += pause
    }
  }
}

/// Probes that this member makes as a proxy, for others that got no answer from the target.
struct Relays: Sendable {
  private struct Relay {
    let requester: MemberAddress
    /// The requester's probe number, which the response to it must carry.
    let number: ProbeNumber
    let target: MemberName
    let address: MemberAddress
    /// Whether the requester suspects the target, and so needs any refutation.
    let isSuspected: Bool
    /// When to send the negative acknowledgement; `nil` once it is sent.
    var negativeAt: Duration?
    /// When the relay is dropped; a later acknowledgement is not forwarded.
    var until: Duration
    /// When to ping again; empty unless the request is urgent.
    var pings: [Duration]

    var nextDeadline: Duration { min(negativeAt ?? until, pings.first ?? until) }
  }

  /// The relays, by the number of this member's own ping.
  private var inFlight: [ProbeNumber: Relay] = [:]

  var nextDeadline: Duration? { inFlight.values.lazy.map(\.nextDeadline).min() }

  /// Pings the target on behalf of the requester.
  /// - Parameters:
  ///   - isSuspected: whether the requester suspects the target.
  ///   - isUrgent: whether the requester's link to the target broke, which calls for three pings in quick succession.
  mutating func start(
    _ number: ProbeNumber, _ target: MemberName, _ address: MemberAddress, for requester: MemberAddress,
    isSuspected: Bool, isUrgent: Bool, _ context: inout ProtocolContext
  ) {
    // Cap the relays at what all members could legitimately request at once; 4 is the default `parallelProbes`.
    guard inFlight.count < 4 * max(8, context.members.count) else { return }
    let (now, interval) = (context.now, context.settings.crashPingInterval)
    // 80 % of the timeout leaves time for the negative acknowledgement to reach the requester.
    let timeout: Duration = isUrgent ? interval * 3 : context.settings.probeTimeout * 0.8
    let pings: [Duration] = isUrgent ? [now + interval, now + interval * 2] : []
    let ownNumber = context.takeProbeNumber()
    inFlight[ownNumber] = Relay(
      requester: requester, number: number, target: target, address: address, isSuspected: isSuspected,
      negativeAt: now + timeout, until: now + context.settings.probeInterval, pings: pings)
    let suspicion = isUrgent ? nil : context.suspicion(of: target)
    context.send(Packet(.ping(ownNumber, target: target), updates: [suspicion].compactMap(\.self)), to: address)
  }

  /// Forwards an acknowledgement to the requester. Returns whether the number belongs to a relay.
  mutating func acknowledge(_ number: ProbeNumber, _ context: inout ProtocolContext) -> Bool {
    guard let relay = inFlight.removeValue(forKey: number) else { return false }
    Self.answer(.acknowledge(relay.number), relay, &context)
    return true
  }

  mutating func advance(_ context: inout ProtocolContext) {
    // Sorted, so that runs with the same seed are reproducible.
    for (number, relay) in inFlight.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
      if let time = relay.pings.first, context.now >= time {
        inFlight[number]!.pings.removeAll { context.now >= $0 }
        context.send(Packet(.ping(number, target: relay.target)), to: relay.address)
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

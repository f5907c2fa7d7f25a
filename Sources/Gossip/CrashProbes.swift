/// Fast probes of members whose peer link broke.
///
/// The kernel closes the connections of a dead process, so peers notice a crash before any timeout. A broken link is
/// not proof, so it triggers an immediate probe, both direct and through proxies. A member that responds is alive; one
/// that nobody can reach within a fraction of a second has failed.
struct CrashProbes: Sendable {
  private struct Probe {
    let target: MemberName
    let incarnation: Incarnation
    /// The time between two pings.
    let interval: Duration
    /// The times of the direct pings that are still to be sent, earliest first.
    var pingTimes: [Duration]
    /// Proxies that have not yet reported the target unreachable.
    var silentProxies: Set<MemberAddress>
    /// The deadline for a direct response.
    var directDeadline: Duration
    /// The deadline for the proxies' responses.
    var proxyDeadline: Duration

    var verdictDeadline: Duration { silentProxies.isEmpty ? directDeadline : proxyDeadline }
    var nextDeadline: Duration { pingTimes.first ?? verdictDeadline }

    /// Records that a ping is sent now. It replaces all overdue pings, and the target gets a full interval to respond.
    mutating func pinged(at now: Duration) {
      pingTimes.removeAll { now >= $0 }
      directDeadline = max(directDeadline, now + interval)
      proxyDeadline = max(proxyDeadline, directDeadline)
    }
  }

  private var inFlight: [ProbeNumber: Probe] = [:]

  var nextDeadline: Duration? { inFlight.values.lazy.map(\.nextDeadline).min() }

  /// Probes a member whose peer link broke without a leave announcement.
  mutating func start(_ target: MemberName, _ context: inout ProtocolContext) {
    guard let member = context.members[target], member.isPresent, target != context.name,
      !inFlight.values.contains(where: { $0.target == target })
    else { return }
    let number = context.takeProbeNumber()
    let proxies = context.chooseProxies(for: target)
    let interval = context.health.scaled(context.settings.crashPingInterval)
    let now = context.now
    // Three direct pings get one interval each; the proxies get twice that time to respond.
    inFlight[number] = Probe(
      target: target, incarnation: member.incarnation, interval: interval,
      pingTimes: [now + interval, now + interval * 2],
      silentProxies: Set(proxies.map(\.profile.address)), directDeadline: now + interval * 3,
      proxyDeadline: now + interval * 6)
    context.send(Packet(.ping(number, target: target)), to: member.profile.address)
    let request = Packet(.crashPingRequest(number, target: target, address: member.profile.address))
    for proxy in proxies { context.send(request, to: proxy.profile.address) }
  }

  /// Sends the pings that are due.
  /// - Returns: a suspicion or failure of an unresponsive target. Call repeatedly until it returns `nil`.
  mutating func advance(_ context: inout ProtocolContext) -> MemberUpdate? {
    // Sorted, so that runs with the same seed are reproducible.
    for (number, probe) in inFlight.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
      guard let member = context.members[probe.target], member.isPresent, member.incarnation == probe.incarnation else {
        // The target has a new incarnation, or is already known to be gone.
        inFlight[number] = nil
        continue
      }
      if let time = probe.pingTimes.first, context.now >= time {
        inFlight[number]!.pinged(at: context.now)
        context.send(Packet(.ping(number, target: probe.target)), to: member.profile.address)
      } else if context.now >= probe.verdictDeadline {
        inFlight[number] = nil
        // Declare failure if every proxy reported the target unreachable, or there was no proxy to ask. If a proxy
        // stayed silent, only suspect the target.
        return context.accusation(probe.silentProxies.isEmpty ? .failed : .suspect, of: probe.target)
      }
    }
    return nil
  }

  /// Handles an acknowledgement, which ends the crash probe with that number because its target is alive.
  /// - Returns: whether the number belongs to a crash probe.
  mutating func acknowledge(_ number: ProbeNumber) -> Bool { inFlight.removeValue(forKey: number) != nil }

  /// Records a negative acknowledgement: the proxy could not reach the target.
  mutating func noteNegativeAck(_ number: ProbeNumber, by proxy: MemberAddress) {
    inFlight[number]?.silentProxies.remove(proxy)
  }

  /// Extends all deadlines by the time for which this process was paused.
  mutating func postpone(by pause: Duration) {
    for number in inFlight.keys {
      for index in inFlight[number]!.pingTimes.indices { inFlight[number]!.pingTimes[index] += pause }
      inFlight[number]!.directDeadline += pause
      inFlight[number]!.proxyDeadline += pause
    }
  }
}

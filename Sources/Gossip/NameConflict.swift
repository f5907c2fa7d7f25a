/// Detects another live process with this member's name. An update that shows this member at another address may be
/// left over from an earlier run, so that address is pinged first.
struct NameConflict: Sendable {
  /// The ping in flight: its number, the possible other process with this member's name, and when another may be sent.
  private var probe: (number: ProbeNumber, other: Member, until: Duration)?

  /// Pings the address in an update that reports this member alive somewhere else.
  mutating func examine(_ update: MemberUpdate, _ context: inout ProtocolContext) {
    let me = context.me
    guard update.state == .alive, update.profile.address != me.profile.address, update.incarnation >= me.incarnation,
      probe.map({ context.now >= $0.until }) ?? true
    else { return }
    let number = context.takeProbeNumber()
    probe = (number, update.aliveMember(since: context.now), context.now + context.settings.probeInterval)
    context.send(Packet(.ping(number, target: me.name)), to: update.profile.address)
  }

  /// Handles a probe acknowledgement.
  /// - Returns: the other process, if it is the one that answered.
  mutating func acknowledge(_ number: ProbeNumber) -> Member? {
    guard let pinged = probe, pinged.number == number else { return nil }
    probe = nil
    return pinged.other
  }

  /// Returns whether an incoming ping is the one that `examine` sent, and ends that probe if so. The other address then
  /// leads to this same process, so there is no conflict.
  mutating func consumeOwnPing(_ number: ProbeNumber) -> Bool { acknowledge(number) != nil }
}

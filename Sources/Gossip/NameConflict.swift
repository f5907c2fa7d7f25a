/// Detects another live process with this member's name. An update that shows this member at another address may be
/// left over from an earlier run, so that address is pinged first.
struct NameConflict: Sendable {
  private struct Probe {
    let number: ProbeNumber
    let other: Member
    let until: Duration
  }

  private var probe: Probe?

  /// Pings the address in an update that reports this member alive somewhere else.
  mutating func examine(_ update: MemberUpdate, _ context: inout ProtocolContext) {
    let me = context.me
    guard update.state == .alive, update.profile.address != me.profile.address, update.incarnation >= me.incarnation,
      probe.map({ context.now >= $0.until }) ?? true
    else { return }
    let number = context.takeNumber()
    probe = Probe(
      number: number,
      other: Member(
        name: me.name, profile: update.profile, incarnation: update.incarnation, state: .alive, since: context.now),
      until: context.now + context.settings.probeInterval)
    context.send(Packet(.ping(number, target: me.name)), to: update.profile.address)
  }

  /// Handles a probe acknowledgement.
  /// - Returns: the other process, if it is the one that answered.
  mutating func acknowledge(_ number: ProbeNumber) -> Member? {
    guard let pinged = probe, pinged.number == number else { return nil }
    probe = nil
    return pinged.other
  }

  /// Whether this process received its own conflict ping, which means that the other address is also its own.
  mutating func isOwnPing(_ number: ProbeNumber) -> Bool { acknowledge(number) != nil }
}

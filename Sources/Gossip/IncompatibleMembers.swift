/// Members that speak no common version of the protocol. They stay out of the member table.
struct IncompatibleMembers: Sendable {
  /// The incarnation in which each was last refused.
  private var refusedIncarnations: [MemberName: Incarnation] = [:]

  /// Returns whether the update is about an incompatible member, and reports that once per incarnation.
  mutating func refuse(_ update: MemberUpdate, _ context: inout ProtocolContext) -> Bool {
    guard update.state == .alive || context.members[update.name] == nil,
      !update.profile.protocols.overlaps(context.me.profile.protocols)
    else { return false }
    if let known = refusedIncarnations[update.name], known >= update.incarnation { return true }
    // Bound the memory, since a hostile member can invent any number of names.
    if refusedIncarnations.count >= 1000 { refusedIncarnations = [:] }
    refusedIncarnations[update.name] = update.incarnation
    context.emit(.incompatible(update.aliveMember(since: context.now)))
    return true
  }
}

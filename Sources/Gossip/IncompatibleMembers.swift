/// Members that speak no common version of the protocol. The member table lists them only as failed or left.
struct IncompatibleMembers: Sendable {
  /// The incarnation in which each was last refused.
  private var refusedIncarnations: [MemberName: Incarnation] = [:]

  /// Returns whether the update would make an incompatible member present, and reports that once per incarnation.
  mutating func refuse(_ update: MemberUpdate, _ context: inout ProtocolContext) -> Bool {
    // A member that was present before the protocol floor rose must still be able to fail.
    guard update.state == .alive || update.state == .suspect && context.members[update.name]?.isPresent != true,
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

// What a member remembers across a restart. Without it, a member that stays down after all have stopped would be
// unknown, and its runners and jobs would appear not to exist.

extension SWIM {
  /// The peers and claims to remember. This member's own runners are left out, because its store has them.
  package var stateToSave: MembershipState {
    let state = state
    return MembershipState(
      updates: state.updates.filter { $0.name != name },
      claims: state.claims.filter { $0.owner != name || $0.state == .removed })
  }

  /// Adds what the previous run knew to what peers have reported. Call it after the attempt to join.
  /// - Parameter downtime: how long ago `saved` was current, by this machine's clock.
  package mutating func restore(_ saved: MembershipState, downtime: Duration, at time: Duration) -> [Directive] {
    // Nothing expires while all members are down. A cluster that kept running has dropped its old tombstones, though,
    // so a state that is older than those could bring back what they removed.
    let elapsed = claims.isEmpty ? 0 : UInt32(clamping: downtime.components.seconds)
    var saved = saved
    if settings.isTooOldToLearn(age: elapsed) {
      saved = MembershipState(updates: saved.updates.filter { isKept($0.name) })
    }
    func aged(_ age: UInt32) -> UInt32 { UInt32(clamping: UInt64(age) + UInt64(elapsed)) }
    let owners = Set(saved.claims.filter { $0.state != .removed }.map(\.owner))
    var restored = MembershipState()
    for var update in saved.updates where self[update.name] == nil {
      if update.isGone, !owners.contains(update.name) {
        update.age = aged(update.age)
      } else {
        // As a suspect, a member that starts a moment later keeps its runners. A lone member has waited already, and
        // an incompatible one must not count as present.
        let isAwaited = present > 1 && update.profile.protocols.overlaps(me.profile.protocols)
        (update.state, update.age) = (isAwaited ? .suspect : .failed, 0)
      }
      restored.updates.append(update)
    }
    for var claim in saved.claims {
      if claim.state == .removed { claim.age = aged(claim.age) }
      if !settings.isTooOldToLearn(age: claim.age) { restored.claims.append(claim) }
    }
    return merge(restored, at: time)
  }
}

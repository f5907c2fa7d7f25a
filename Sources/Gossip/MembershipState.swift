/// A member's replicated state, or part of it, as sent over the peer link in a push-pull.
public struct MembershipState: Hashable, Sendable {
  /// The states of members.
  public var updates: [MemberUpdate]
  /// Runner ownership claims, including removals.
  public var claims: [RunnerClaim]
  /// Replicated records, including removals.
  public var records: [Record]

  /// Creates a state from its parts; omitted parts are empty.
  public init(updates: [MemberUpdate] = [], claims: [RunnerClaim] = [], records: [Record] = []) {
    self.updates = updates
    self.claims = claims
    self.records = records
  }
}

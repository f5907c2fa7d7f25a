import ExactText

/// A runner's state as its owner reports it.
public enum RunnerClaimState: UInt8, Hashable, Sendable, CaseIterable {
  case running, stopped
  /// A tombstone: the runner has no owner. Kept for `reapAfter`, so that older claims cannot restore it.
  case removed
}

/// A gossiped statement of which member owns a runner. Among the claims for one runner, every member picks the same
/// winner regardless of arrival order.
public struct RunnerClaim: Hashable, Sendable {
  /// Longest name of a runner or queue, in bytes.
  public static let maximumNameBytes = 128

  /// The runner's name; 1 to 128 bytes.
  public let runner: String
  /// The queue that the runner drains; 1 to 128 bytes. It may change only with the epoch.
  public let queue: String
  /// The node that hosts the runner's actor.
  public var owner: MemberName
  /// Grows with each change of owner, and when the runner is removed.
  public var epoch: UInt64
  /// Grows with each change that the owner makes within an epoch.
  public var revision: UInt64
  /// Whether the runner is running, stopped or removed.
  public var state: RunnerClaimState
  /// Seconds since the removal, so that receivers reap the claim on time however late they learn of it.
  var age: UInt32 = 0

  /// Creates a claim without publishing it.
  /// - Precondition: the names have 1 to 128 bytes.
  public init(
    runner: String, queue: String, owner: MemberName, epoch: UInt64, revision: UInt64, state: RunnerClaimState
  ) {
    precondition(Self.isValid(runner) && Self.isValid(queue), "a name must have 1 to 128 bytes")
    self.runner = runner
    self.queue = queue
    self.owner = owner
    self.epoch = epoch
    self.revision = revision
    self.state = state
  }

  static func isValid(_ name: String) -> Bool { (1...maximumNameBytes).contains(name.utf8.count) }

  /// Whether this claim wins over another for the same runner.
  ///
  /// The higher epoch wins; then the owner with the higher rendezvous weight, so that concurrent claims spread evenly;
  /// then the higher revision. The order is total: of two different claims exactly one overrides the other, or two
  /// members could disagree forever.
  public func overrides(_ other: RunnerClaim) -> Bool {
    if epoch != other.epoch { return epoch > other.epoch }
    // The weight depends on the queue, so compare weights also for one owner's claims with different queues. Ordering
    // those by revision could form a cycle with a third claim whose weight lies between theirs.
    if owner != other.owner || !queue.isExactly(other.queue) {
      let (ownWeight, otherWeight) = (Rendezvous.weight(queue, owner), Rendezvous.weight(other.queue, other.owner))
      if ownWeight != otherWeight { return ownWeight > otherWeight }
      if owner != other.owner { return other.owner < owner }
    }
    if revision != other.revision { return revision > other.revision }
    if state != other.state { return state.rawValue > other.state.rawValue }
    if !queue.isExactly(other.queue) { return other.queue.precedesExactly(queue) }
    return other.runner.precedesExactly(runner)
  }

  public static func == (a: RunnerClaim, b: RunnerClaim) -> Bool {
    a.epoch == b.epoch && a.revision == b.revision && a.state == b.state && a.age == b.age && a.owner == b.owner
      && a.runner.isExactly(b.runner) && a.queue.isExactly(b.queue)
  }

  public func hash(into hasher: inout Hasher) {
    runner.hashExactly(into: &hasher)
    hasher.combine(epoch)
    hasher.combine(revision)
  }
}

import ExactText

/// The winning claim for each runner. Members with the same claims have the same digest.
struct ClaimMap: Sendable {
  private struct Entry {
    var claim: RunnerClaim
    /// When it was removed, if it was.
    var removed: Duration?
  }

  private var entries: [ExactText: Entry] = [:]
  /// An order-independent hash of the claims; 0 if there are none.
  private(set) var digest: UInt64 = 0

  subscript(runner: String) -> RunnerClaim? { entries[ExactText(runner)]?.claim }

  /// All claims, sorted by runner name.
  var all: [RunnerClaim] {
    entries.values.map(\.claim).sorted { $0.runner.precedesExactly($1.runner) }
  }

  /// Returns all claims, with `age` set on the removed ones.
  func all(at now: Duration) -> [RunnerClaim] {
    all.map { claim in
      var claim = claim
      if let removed = entries[ExactText(claim.runner)]!.removed {
        claim.age = UInt32(clamping: (now - removed).components.seconds)
      }
      return claim
    }
  }

  /// - Returns: whether the claim was new or overrode the stored one.
  mutating func merge(_ claim: RunnerClaim, at now: Duration) -> Bool {
    var claim = claim
    let removed = claim.state == .removed ? now - .seconds(Int64(claim.age)) : nil
    claim.age = 0
    let runner = ExactText(claim.runner)
    if let known = entries[runner]?.claim {
      guard claim.overrides(known) else { return false }
      digest &-= Self.hash(known)
    }
    entries[runner] = Entry(claim: claim, removed: removed)
    digest &+= Self.hash(claim)
    return true
  }

  /// Drops claims that were removed before `time`.
  mutating func reap(before time: Duration) {
    for (runner, entry) in entries {
      if let removed = entry.removed, removed < time {
        entries[runner] = nil
        digest &-= Self.hash(entry.claim)
      }
    }
  }

  private static func hash(_ claim: RunnerClaim) -> UInt64 {
    var hash = StableHash()
    hash.add(claim.encoded())
    return hash.value
  }
}

import JobModel

/// Caps the jobs that a node executes at once (`jobs.slots`). A slot that becomes free goes to the waiting runner that
/// uses the fewest, and among those to the one that has waited longest. Waiting reserves nothing. Use it on the loop.
package final class NodeSlots: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// A runner that uses or wants slots.
  package struct Claim: Hashable, Sendable {
    package let runner: RunnerName
    /// The runner's owner if its `workers` is `cluster`; otherwise `nil`.
    package let owner: NodeName?

    package init(_ runner: RunnerName, clusterOwner owner: NodeName? = nil) {
      self.runner = runner
      self.owner = owner
    }
  }

  /// The configured cap for all jobs.
  package let limit: Int?
  /// The cap in force: `limit`, or else the number of CPUs, which applies only to the jobs of cluster runners.
  package let total: Int
  /// The slots in use by all jobs.
  package private(set) var used = 0
  /// The part of `used` that counts against `total`.
  package private(set) var capped = 0
  private var usedByRunner: [RunnerName: Int] = [:]
  private var waiting: [Claim: (number: UInt64, wake: () -> Void)] = [:]
  private var lastNumber: UInt64 = 0
  /// While free slots are handed out: who may take one, and who had no use for one.
  private var round: (turn: Claim?, declined: Set<Claim>)?

  /// Set during a resource shortage, so that the jobs of cluster runners go to other nodes.
  package var refusesClusterWork = false {
    didSet { distribute() }
  }

  package init(limit: Int?, processors: @autoclosure () -> Int = UsableProcessors.count) {
    self.limit = limit
    total = limit ?? processors()
  }

  /// Whether the cap applies to a runner's jobs.
  package func caps(_ claim: Claim) -> Bool { limit != nil || claim.owner != nil }

  /// Whether a slot is free for a runner.
  package func hasRoom(for claim: Claim) -> Bool {
    !caps(claim) || capped < total && !(refusesClusterWork && claim.owner != nil)
  }

  /// Whether a runner may `take` a slot now.
  /// - Parameter wake: if not, called once when it is the runner's turn. The turn lasts until `wake` returns.
  package func mayTake(_ claim: Claim, orWake wake: @autoclosure () -> () -> Void) -> Bool {
    guard caps(claim) else { return true }
    if hasRoom(for: claim), round == nil || round?.turn == claim { return true }
    // Two runners of one queue that have nothing to start would otherwise wake each other forever.
    guard round?.declined.contains(claim) != true else { return false }
    lastNumber += 1
    waiting[claim] = (waiting[claim]?.number ?? lastNumber, wake())
    return false
  }

  package func take(_ claim: Claim) {
    used += 1
    guard caps(claim) else { return }
    capped += 1
    usedByRunner[claim.runner, default: 0] += 1
    round = round.map { _ in (nil, []) }
  }

  package func release(_ claim: Claim, count: Int = 1) {
    used -= count
    guard caps(claim), count > 0 else { return }
    capped -= count
    let rest = usage(claim) - count
    usedByRunner[claim.runner] = rest > 0 ? rest : nil
    distribute()
  }

  /// Whether a runner may pass the slot of a finished job on to its next job, because no other runner is due.
  package func mayKeep(_ claim: Claim) -> Bool {
    !refusesClusterWork && !waiting.keys.contains { usage($0) < usage(claim) }
  }

  private func usage(_ claim: Claim) -> Int { usedByRunner[claim.runner] ?? 0 }

  private func distribute() {
    guard round == nil else { return }
    round = (nil, [])
    defer { round = nil }
    while let (claim, wait) = waiting.lazy.filter({ self.hasRoom(for: $0.key) })
      .min(by: { (usage($0.key), $0.value.number) < (usage($1.key), $1.value.number) })
    {
      waiting[claim] = nil
      round?.turn = claim
      wait.wake()
      if round?.turn != nil { round?.declined.insert(claim) }
    }
  }
}

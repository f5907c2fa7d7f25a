import EventLoop
import JobModel

/// Wakes those that wait for a node's `Allocator` when it is their turn. Use it on the loop.
package final class NodeSlots: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// How often waiters with a size are checked, which bounds how long a needless reservation lasts.
  package static let reviewInterval = Duration.milliseconds(250)

  package private(set) var allocator: Allocator
  private var wakes: [SlotClaim: () -> Void] = [:]
  /// For each waiter with a size: whether it still has something to start.
  private var needs: [SlotClaim: () -> Bool] = [:]
  /// While free slots are handed out: who may take one, and who had no use for one.
  private var round: (turn: SlotClaim?, declined: Set<SlotClaim>)?
  private let timing: (tasks: BackgroundTasks, loop: EventLoop)?
  private var isReviewing = false

  package let limit: Int?
  package let total: Int

  /// Set during a resource shortage, so that the jobs of cluster runners go to other nodes.
  package var refusesClusterWork: Bool {
    get { allocator.refusesClusterWork }
    set {
      allocator.refusesClusterWork = newValue
      distribute()
    }
  }

  /// Keeps resources from jobs until the next call, for services that cannot claim them yet.
  package func promise(_ amounts: ResourceAmounts) {
    guard amounts != allocator.promised else { return }
    allocator.promised = amounts
    distribute()
  }

  /// - Parameter timing: runs `review`; without it, the caller does.
  package init(limit: Int?, capacity: NodeResources, timing: (tasks: BackgroundTasks, loop: EventLoop)? = nil) {
    let allocator = Allocator(limit: limit, capacity: capacity)
    self.allocator = allocator
    self.timing = timing
    self.limit = limit
    total = allocator.total
  }

  /// Whether a claim may `take` a slot now.
  /// - Parameters:
  ///   - wake: if not, called once when it is the claim's turn, which lasts until `wake` returns.
  ///   - isNeeded: once this is false, a claim with a size loses its place and is woken without a turn.
  package func mayTake(
    _ claim: SlotClaim, orWake wake: @autoclosure () -> () -> Void, while isNeeded: @autoclosure () -> () -> Bool
  ) -> Bool {
    guard allocator.caps(claim) else { return true }
    if round == nil ? allocator.hasRoom(for: claim) : round?.turn == claim { return true }
    wait(claim, reserves: claim.owner == nil, wake: wake(), while: isNeeded())
    return false
  }

  /// Like `mayTake`, for a cluster runner. Returns the offered sizes of which it may take one now.
  package func sizesWithRoom(
    in offer: SizeOffer, for runner: SlotClaim, orWake wake: @escaping () -> Void,
    while isOffered: @escaping (ResourceAmounts) -> Bool
  ) -> [ResourceAmounts] {
    let smallest = offer.smallest
    let hasTurn = round == nil || round?.turn?.runner == runner.runner && round?.turn?.owner == runner.owner
    if hasTurn, smallest.contains(where: { allocator.hasRoom(for: runner.resized($0)) }) {
      return offer.sizes.filter { allocator.hasRoom(for: runner.resized($0)) }
    }
    for size in smallest { wait(runner.resized(size), reserves: false, wake: wake, while: { isOffered(size) }) }
    return []
  }

  /// Applies the reservation of a cluster runner's latest offer. The next review hands out what that frees.
  package func reserve(_ offer: SizeOffer, for runner: SlotClaim) {
    if allocator.reserve(offer, for: runner) { startReviews() }
  }

  private func wait(
    _ claim: SlotClaim, reserves: Bool, wake: @escaping () -> Void, while isNeeded: @autoclosure () -> () -> Bool
  ) {
    // Two runners of one queue that have nothing to start would otherwise wake each other forever.
    guard round?.declined.contains(claim) != true else { return }
    allocator.wait(claim, at: reserves ? ContinuousClock.now : nil)
    wakes[claim] = wake
    if claim.size != nil {
      needs[claim] = isNeeded()
      startReviews()
    }
  }

  /// Exchanges the slots of a `SlotClaim.covering` for those of the jobs that came, and frees the rest.
  package func shrink(_ held: [Slot], to sizes: [ResourceAmounts]) -> [Slot] {
    for slot in held { allocator.release(slot) }
    defer { distribute() }
    return zip(held, sizes).map { allocator.take($0.claim.resized($1)) }
  }

  package func take(_ claim: SlotClaim) -> Slot {
    if round != nil, allocator.caps(claim) { round = (nil, []) }
    return allocator.take(claim)
  }

  /// Names the job or service that holds a slot, for `Allocator.shortfall`. Release the result instead of `slot`.
  package func assign(_ slot: Slot, to name: String) -> Slot { allocator.assign(slot, to: name) }

  package func restore(_ slot: Slot) { allocator.restore(slot) }

  package func release(_ slot: Slot) { release(all: CollectionOfOne(slot)) }

  package func release(all slots: some Sequence<Slot>) {
    for slot in slots { allocator.release(slot) }
    if slots.contains(where: { allocator.caps($0.claim) }) { distribute() }
  }

  /// Ends the waits that have become needless, and lets long ones reserve.
  func review(at now: ContinuousClock.Instant) {
    for (claim, isNeeded) in needs where !isNeeded() { wake(claim) }
    allocator.advance(to: now)
    distribute()
  }

  private func startReviews() {
    guard !isReviewing, let timing else { return }
    isReviewing = true
    timing.tasks.start { [self, loop = timing.loop] in
      while (try? await loop.sleep(for: Self.reviewInterval)) != nil {
        review(at: .now)
        if needs.isEmpty { break }
      }
      isReviewing = false
    }
  }

  private func wake(_ claim: SlotClaim) {
    allocator.withdraw(claim)
    if claim.size != nil { needs[claim] = nil }
    let action = wakes.removeValue(forKey: claim)
    action?()
  }

  private func distribute() {
    guard round == nil else { return }
    round = (nil, [])
    defer { round = nil }
    while let claim = allocator.next {
      round?.turn = claim
      wake(claim)
      if round?.turn != nil { round?.declined.insert(claim) }
    }
  }
}

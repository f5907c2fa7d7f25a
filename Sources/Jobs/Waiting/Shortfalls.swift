import Cluster
import EventLoop

extension Calls {
  /// Tells what keeps a claim from starting on this node.
  static let shortfall = Call<SlotClaim, Shortfall>("work.shortfall")
}

/// Asks nodes who holds the resources that a waiting job lacks.
actor Shortfalls: NodeActor {
  nonisolated let core: NodeCore
  /// Clients may look up thousands of waiting jobs of one size, so calls are shared until `expiry`.
  private var calls: [Query: Task<Shortfall?, Never>] = [:]
  private var expiry = ContinuousClock.now

  private struct Query: Hashable {
    let node: NodeName
    let claim: SlotClaim
  }

  private static var lifetime: Duration { .seconds(1) }
  /// A silent peer must not hold up `job.get` for long.
  private static var timeout: Duration { .milliseconds(500) }

  init(_ core: NodeCore) { self.core = core }

  func ownShortfall(of claim: SlotClaim) -> Shortfall { local.execution.slots.allocator.shortfall(of: claim) }

  /// Returns `nil` if the node does not respond in time.
  func shortfall(of claim: SlotClaim, on name: NodeName) async -> Shortfall? {
    if name == node { return ownShortfall(of: claim) }
    guard view.isPresent(name.member) else { return nil }
    if expiry <= .now { (calls, expiry) = ([:], .now + Self.lifetime) }
    let query = Query(node: name, claim: claim)
    let call =
      calls[query]
      ?? Task(executorPreference: core.loop) { [peers] in
        try? await peers.ask(name, within: Self.timeout, "resources") { try await $0.call(Calls.shortfall, claim) }
      }
    calls[query] = call
    return await call.value
  }
}

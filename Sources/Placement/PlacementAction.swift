import Gossip

/// A step that a node takes so that each runner has exactly one owner and is hosted there.
///
/// Actions are computed from the node's view alone, without network, clock or disk. `PlacementLoop` executes them and
/// recomputes them after each change.
package enum PlacementAction: Hashable, Sendable {
  /// Release a local runner, or its remaining jobs, to the node that owns it as of `epoch`.
  case release(RunnerName, to: NodeName, epoch: UInt64)
  /// Clean up a removed runner that is still hosted here or still has jobs here.
  case end(RunnerName)
  /// Take ownership of these runners.
  case host([RegisteredRunner], Cause)
  /// All runners of a queue go to another node.
  case move(QueueName, to: NodeName)

  package var isMove: Bool { if case .move = self { true } else { false } }

  /// Why a node hosts runners.
  package enum Cause: Hashable, Sendable {
    /// This node owns them but does not host them yet.
    case missing
    /// Their owner is gone.
    case adopted
    /// The shared store lists them as owned either by a process that has no lease, or by this process although it does
    /// not host them. `adopted` counts those of the first kind.
    case vacant(adopted: Int)
    /// They are configured and have no owner.
    case configured
  }
}

/// The inputs to placement other than members and claims.
package struct PlacementState: Sendable {
  /// The runners that live here, each with its epoch.
  package var hosted: [RunnerName: UInt64] = [:]
  /// Released runners whose jobs are still here, awaiting transfer to the new owner.
  package var released: [RunnerName: RegisteredRunner] = [:]
  /// Runners that are being removed here.
  package var removing: Set<RunnerName> = []
  /// The nodes that are able to acquire a runner; `nil` for all members.
  package var candidates: Set<NodeName>?
  /// Whether only its importer may claim a runner that a move of the store has imported.
  package var keepsImportedOwners = false
  /// The runners of the configuration.
  package var configured: [RunnerName: QueueName] = [:]
  /// Members that joined soon after this node. They get their share of the configured runners despite starting later.
  package var newcomers: Set<MemberName> = []
  /// Queues that an operator has moved to this node. They are not passed on to `newcomers`.
  package var pinned: Set<QueueName> = []

  package init(
    hosted: [RunnerName: UInt64] = [:], removing: Set<RunnerName> = [], configured: [RunnerName: QueueName] = [:]
  ) {
    (self.hosted, self.removing, self.configured) = (hosted, removing, configured)
  }
}

extension Ownership {
  /// Returns the actions that make this node host what the claims give it, and its share of the orphaned runners.
  package func failovers(_ state: PlacementState, at now: ContinuousClock.Instant) -> [PlacementAction] {
    var actions = releases(state)
    let missing = missing(state)
    if !missing.isEmpty { actions.append(.host(missing, .missing)) }
    let adopted = isDrained ? [] : adoptions(at: now)
    if !adopted.isEmpty { actions.append(.host(adopted, .adopted)) }
    return actions
  }

  /// Returns the actions that place configured runners and move queues to where they belong.
  package func placements(_ state: PlacementState) -> [PlacementAction] {
    var actions: [PlacementAction] = []
    let configured = unplaced(state.configured).filter { name, queue in
      (owner(of: queue) ?? place(queue, among: state.candidates))?.member == me
    }
    if !configured.isEmpty {
      let entries = configured.map { RegisteredRunner(name: $0.key, queue: $0.value, epoch: nextEpoch($0.key)) }
      actions.append(.host(entries.sorted { $0.name < $1.name }, .configured))
    }
    // A restart in place, or a peer's refusal, may have interrupted the drain.
    if isDrained {
      let own = Set(claims.values.filter { $0.owner == me }.map(\.queueName)).sorted()
      return actions + own.compactMap { queue in (owner(of: queue) ?? place(queue)).map { .move(queue, to: $0) } }
    }
    for (queue, keeper) in splits { actions.append(.move(queue, to: keeper)) }
    for (queue, place) in misplacedQueues { actions.append(.move(queue, to: place)) }
    let rebalanced = state.newcomers.isEmpty ? [] : Set(state.configured.values).subtracting(state.pinned)
    for queue in rebalanced where owner(of: queue)?.member == me {
      guard let place = place(queue), place.member != me, state.newcomers.contains(place.member) else { continue }
      actions.append(.move(queue, to: place))
    }
    return actions
  }

  /// Returns the configured runners that have no claim and were not removed.
  package func unplaced(_ configured: [RunnerName: QueueName]) -> [RunnerName: QueueName] {
    configured.filter { claims[$0.key] == nil && !isRemoved($0.key) }
  }

  /// Returns the actions that release or end local runners that this node no longer owns. Ignores a claim older than
  /// the local runner's epoch: this node has just acquired that runner, and has not published its own claim yet.
  private func releases(_ state: PlacementState) -> [PlacementAction] {
    let hosted = state.hosted.compactMap { name, epoch -> PlacementAction? in
      if let removal = removed[name] { return removal >= epoch ? .end(name) : nil }
      guard let claim = claims[name], claim.owner != me, claim.epoch >= epoch else { return nil }
      return .release(name, to: claim.ownerName, epoch: claim.epoch)
    }
    return hosted
      + state.released.compactMap { name, entry in
        if removed[name] != nil { return .end(name) }
        guard let claim = claims[name], claim.owner != me, claim.epoch >= entry.epoch,
          claim.epoch > entry.epoch || claim.ownerName != entry.newOwner
        else { return nil }
        return .release(name, to: claim.ownerName, epoch: claim.epoch)
      }
  }

  /// Returns the runners that this node owns but does not host.
  private func missing(_ state: PlacementState) -> [RegisteredRunner] {
    claims.compactMap { name, claim in
      guard claim.owner == me, state.hosted[name] == nil, !state.removing.contains(name) else { return nil }
      return RegisteredRunner(next: claim, name)
    }
  }
}

extension Ownership {
  /// Returns the runners that this node should claim in a shared store, each with its next epoch.
  ///
  /// They are the runners that the store lists as this process's although it does not host them, as after a lost lease,
  /// and this node's share of those whose owner has no lease. The latter include the runners of its previous run.
  package func due(_ all: [OwnedRunner], _ state: PlacementState) -> [RegisteredRunner] {
    let mine = all.filter {
      $0.isMine && state.hosted[$0.runner.name] == nil && !state.removing.contains($0.runner.name)
    }
    let reserved = state.keepsImportedOwners ? all.filter(\.isUnclaimed) : []
    let orphans =
      isDrained ? [] : all.filter { !$0.isAlive && !$0.isMine && !(state.keepsImportedOwners && $0.isUnclaimed) }
    // Keep a queue together: an orphan goes to the node that owns the other runners of its queue.
    let owners = Dictionary(
      all.filter { $0.isAlive && $0.owner.member != me || $0.isMine }.map { ($0.runner.queue, $0.owner) },
      uniquingKeysWith: { min($0, $1) })
    let adopted = orphans.filter { orphan in
      let queue = orphan.runner.queue
      let keeper = owners[queue].flatMap { takesRunners($0.member) ? $0 : nil }
      return (keeper ?? place(queue, among: state.candidates))?.member == me
    }
    return (mine + reserved.filter { $0.owner.member == me } + adopted).map { owned in
      var runner = owned.runner
      runner.epoch += 1
      runner.newOwner = nil
      return runner
    }
  }
}

extension LocalNode {
  /// The hosted runners, as input to placement.
  package var placementState: PlacementState {
    var state = PlacementState(hosted: runners.mapValues(\.epoch), removing: removing)
    state.keepsImportedOwners = importedOwnersEnd.map { $0 > .now } ?? false
    return state
  }
}

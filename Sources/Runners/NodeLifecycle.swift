import Synchronization

/// The single source of truth for whether this node takes work and, if it does not, why.
package final class NodeLifecycle: Sendable {
  /// The phases in the order in which a node passes them.
  package enum Phase: Comparable {
    /// The node does not know yet which runners it owns.
    case joining
    case open
    /// The node is shutting down and moves its runners to peers. It still queues what peers forward to it.
    case leaving
    /// The node starts no more jobs, and waits for those that run.
    case stopping
  }

  /// Why a node that keeps its running work should start no further job of a peer.
  package enum Impairment { case overdueLease, hungDisk }

  // All users share one loop, so the lock is never contended.
  private let state = Mutex<(phase: Phase, opened: ContinuousClock.Instant?, suspension: String?)>((.joining, nil, nil))
  private let impairments = Mutex<Set<Impairment>>([])
  private let quorum = Mutex<(missing: [NodeName]?, reconnectedAt: ContinuousClock.Instant?)>((nil, nil))
  private let movePause = Atomic(false)
  private let restartPause = Atomic(false)

  package var phase: Phase { state.withLock { $0.phase } }
  /// When the node entered the `open` phase, in which it takes calls from clients; `nil` if it never has.
  package var opened: ContinuousClock.Instant? { state.withLock { $0.opened } }
  /// Whether the node may not run jobs at present, as after losing its lease on a shared store.
  package var isSuspended: Bool { state.withLock { $0.suspension != nil } }

  /// The voters that a node with its own store needs for its lease; `nil` while it has one. Without it, the node starts
  /// no job, but its running jobs continue.
  package var missingVoters: [NodeName]? {
    get { quorum.withLock { $0.missing } }
    set { quorum.withLock { $0.missing = newValue } }
  }

  /// Whether the node has lost its lease, with either store.
  package var lacksLease: Bool { isSuspended || missingVoters != nil }

  /// When the node has last regained its lease or its database.
  package var reconnectedAt: ContinuousClock.Instant? { quorum.withLock { $0.reconnectedAt } }

  package func noteReconnection() { quorum.withLock { $0.reconnectedAt = .now } }

  /// Whether a move of the store keeps this node's runners from starting jobs. All other work continues.
  package var isPausedForMove: Bool {
    get { movePause.load(ordering: .relaxed) }
    set { movePause.store(newValue, ordering: .relaxed) }
  }

  /// Likewise for a restart in place, which also keeps the node from starting its peers' jobs.
  package var isPausedForRestart: Bool {
    get { restartPause.load(ordering: .relaxed) }
    set { restartPause.store(newValue, ordering: .relaxed) }
  }

  package var isImpaired: Bool { impairments.withLock { !$0.isEmpty } }

  package var hasHungDisk: Bool { impairments.withLock { $0.contains(.hungDisk) } }

  /// - Returns: whether that is a change.
  package func set(_ impairment: Impairment, _ applies: Bool) -> Bool {
    impairments.withLock { applies ? $0.insert(impairment).inserted : $0.remove(impairment) != nil }
  }

  package func enter(_ phase: Phase) {
    state.withLock {
      $0.phase = phase
      if phase == .open { $0.opened = .now }
    }
  }

  /// Forbids the node to run jobs until `resume`, whatever its phase.
  package func suspend(_ reason: String) { state.withLock { $0.suspension = reason } }
  package func resume() { state.withLock { $0.suspension = nil } }

  /// Why the node takes no calls from clients; `nil` if it does.
  package var unreadiness: String? {
    switch phase {
    case .joining: "the node is joining its cluster"
    case .open: state.withLock { $0.suspension } ?? missingVoters.map { "\(SupervisorError.noMajority($0))" }
    case .leaving, .stopping: "the node is stopping"
    }
  }

  /// Throws unless the node takes new work from clients.
  package func requireOpen() throws(SupervisorError) {
    switch phase {
    case .joining: throw .joining
    case .open:
      try refuseIfSuspended()
      if let missing = missingVoters { throw .noMajority(missing) }
    case .leaving, .stopping: throw .stopping
    }
  }

  func refuseIfSuspended() throws(SupervisorError) {
    if let reason = state.withLock({ $0.suspension }) { throw .store(.unavailable(reason)) }
  }

  package func refuseIfStopping() throws(SupervisorError) { if phase == .stopping { throw .stopping } }
}

extension NodeLifecycle {
  /// Explains `isPausedForMove` to an operator.
  package static let moveNotice = "no job starts while `hero-supervisor store move` waits for the running ones"
}

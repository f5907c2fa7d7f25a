import Synchronization

/// The single source of truth for whether this node takes work and, if it does not, why.
final class NodeLifecycle: Sendable {
  /// The phases in the order in which a node passes them.
  enum Phase: Comparable {
    /// The node does not know yet which runners it owns.
    case joining
    case open
    /// The node is shutting down and moves its runners to peers. It still accepts what peers forward to it.
    case leaving
    /// The node starts no more jobs, and waits for those that run.
    case stopping
  }

  // All users share one loop, so the lock is never contended.
  private let state = Mutex<(phase: Phase, opened: ContinuousClock.Instant?, suspension: String?)>((.joining, nil, nil))

  var phase: Phase { state.withLock { $0.phase } }
  /// When the node entered the `open` phase, in which it takes calls from clients; `nil` if it never has.
  var opened: ContinuousClock.Instant? { state.withLock { $0.opened } }
  /// Whether the node may not run jobs at present, as after losing its lease on a shared store.
  var isSuspended: Bool { state.withLock { $0.suspension != nil } }

  func enter(_ phase: Phase) {
    state.withLock {
      $0.phase = phase
      if phase == .open { $0.opened = .now }
    }
  }

  /// Forbids the node to run jobs until `resume`, whatever its phase.
  func suspend(_ reason: String) { state.withLock { $0.suspension = reason } }
  func resume() { state.withLock { $0.suspension = nil } }

  /// Why the node takes no calls from clients; `nil` if it does.
  var unreadiness: String? {
    switch phase {
    case .joining: "the node is joining its cluster"
    case .open: state.withLock { $0.suspension }
    case .leaving, .stopping: "the node is stopping"
    }
  }

  /// Throws unless the node takes new work from clients.
  func requireOpen() throws(SupervisorError) {
    switch phase {
    case .joining: throw .joining
    case .open: try refuseIfSuspended()
    case .leaving, .stopping: throw .stopping
    }
  }

  func refuseIfSuspended() throws(SupervisorError) {
    if let reason = state.withLock({ $0.suspension }) { throw .store(.unavailable(reason)) }
  }

  func refuseIfStopping() throws(SupervisorError) { if phase == .stopping { throw .stopping } }
}

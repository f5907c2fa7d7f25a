import Synchronization

/// Takes one snapshot and one difference for each change of the cluster, however many feeds ask.
final class ClusterSnapshots: Sendable {
  struct Version: Sendable {
    /// Grows by one with each snapshot that differs from the one before.
    var number: UInt64 = 0
    var snapshot = ClusterSnapshot()
    /// The changes since the version before.
    var changes: [ClusterChange] = []
  }

  // All feeds share one loop, so the lock is never contended.
  private let state = Mutex<(latest: Version, viewChanges: UInt64)>((Version(), 0))

  /// Returns the present version.
  /// - Parameter isExact: whether to look also for changes that the view has not signalled yet.
  func latest(of registry: RunnerRegistry, isExact: Bool = false) -> Version {
    state.withLock { state in
      let viewChanges = registry.view.changeCount
      guard isExact || viewChanges != state.viewChanges else { return state.latest }
      state.viewChanges = viewChanges
      let (snapshot, before) = (ClusterSnapshot(registry), state.latest)
      if snapshot != before.snapshot {
        state.latest = Version(
          number: before.number + 1, snapshot: snapshot, changes: snapshot.changes(since: before.snapshot))
      }
      return state.latest
    }
  }
}

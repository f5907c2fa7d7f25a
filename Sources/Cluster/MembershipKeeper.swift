import EventLoop
import Gossip
import Logging

/// Keeps members and claims on disk, so that they survive a restart of all nodes. It is idle until `restore`.
package actor MembershipKeeper {
  package nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }
  private let node: ClusterContext
  private let snapshots: SnapshotWriter
  private let file: MembershipFile
  private var saved: (state: MembershipState, age: Duration)?
  /// Signal it when a member or a claim has changed.
  nonisolated let changes: ChangeSignal

  /// How often an unchanged state is written, since the file's date tells how long the node was down.
  private static let refreshInterval = Duration.seconds(3600)
  private static let retryInterval = Duration.seconds(5)

  init(_ node: ClusterContext, _ snapshots: SnapshotWriter) {
    self.snapshots = snapshots
    self.node = node
    file = MembershipFile(path: "\(node.configuration.snapshotPath).state", cluster: node.configuration.cluster)
    changes = ChangeSignal(on: node.loop)
  }

  /// Reads what the previous run knew, and returns the names of its peers.
  package func load() async -> [MemberName] {
    do { saved = try await node.loop.blocking { [file] in try file.read() } } catch {
      node.logger.warning(
        "cannot read the saved members; this node learns them from its peers",
        metadata: ["path": "\(file.path)", "reason": "\(error)"])
    }
    let peers = saved?.state.updates ?? []
    // The snapshot is written later than this file, and a member must not count as failed without having been tried.
    await snapshots.add(peers.filter { $0.state != .left }.map(\.profile.address))
    return peers.map(\.name)
  }

  /// Merges what `load` has read, and saves every change from then on. Call it once, after the attempt to join.
  package func restore(claimsWhere isValid: @Sendable (RunnerClaim) -> Bool) async {
    if let (state, age) = saved.take() {
      let valid = MembershipState(updates: state.updates, claims: state.claims.filter(isValid))
      await node.gossip.perform { $0.restore(valid, downtime: age, at: $1) }
    }
    node.tasks.start(on: self) { await $0.saveUntilCancelled() }
  }

  private func saveUntilCancelled() async {
    var seen: UInt64
    repeat {
      seen = changes.count
      let (swim, start) = (await node.gossip.membership, MonotonicClock.now)
      do {
        try await SideThreads.state.run { [file] in try file.write(swim.stateToSave) }
        // Each write has all claims, so one for each of many registrations would be quadratic.
        try? await node.loop.sleep(for: min((MonotonicClock.now - start) * 4, .seconds(1)))
        await changes.wait(after: seen, atMost: Self.refreshInterval)
      } catch {
        node.loop.taskFailures.noteRetry(to: "save the members", "\(error)")
        node.logger.warning("cannot save the members, trying again", metadata: ["reason": "\(error)"])
        try? await node.loop.sleep(for: Self.retryInterval)
      }
    } while !Task.isCancelled || changes.count != seen
  }
}

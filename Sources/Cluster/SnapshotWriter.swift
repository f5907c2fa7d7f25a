import EventLoop
import Gossip
import Logging

/// Keeps the peer snapshot on disk up to date.
actor SnapshotWriter {
  nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }
  private let node: ClusterContext
  private let pushPull: PushPull
  private(set) var snapshot: PeerSnapshot
  private var state = State.written

  private enum State {
    case written, scheduled, writing
    /// The members changed during the current write, so another must follow.
    case stale
  }

  init(_ node: ClusterContext, _ pushPull: PushPull, _ snapshot: PeerSnapshot) {
    self.node = node
    self.pushPull = pushPull
    self.snapshot = snapshot
  }

  /// Schedules a write of the peer snapshot, coalescing changes for a second.
  func schedule() {
    switch state {
    case .scheduled, .stale: break
    case .writing: state = .stale
    case .written:
      guard !node.isClosed else { return }
      state = .scheduled
      node.tasks.start(on: self) { writer in
        // Write even if cancelled, so that a stopping node saves its final snapshot.
        try? await writer.node.loop.sleep(for: .seconds(1))
        await writer.write()
      }
    }
  }

  /// Adds addresses to try when joining.
  func add(_ peers: [MemberAddress]) { snapshot.peers += Set(peers).subtracting(snapshot.peers) }

  /// Drops the addresses of forgotten members, which a node that is left alone would otherwise keep trying.
  func dropForgotten() async {
    let known = Set(await node.gossip.members.map(\.profile.address))
    snapshot.peers.removeAll { !known.contains($0) }
    schedule()
  }

  func write() async {
    repeat {
      state = .writing
      snapshot.incarnation = await node.gossip.membership.me.incarnation
      let members = await node.gossip.members
      let peers = members.filter { $0.name != node.name && $0.state != .left }.map(\.profile.address)
      // If no peer is known now, as at startup or after a long network outage, keep the saved addresses for rejoining.
      if !peers.isEmpty { snapshot.peers = peers }
      // Outdated peers may not be members, but the next run must wait for them too.
      add(await pushPull.outdatedPeers.addresses)
      let path = node.configuration.snapshotPath
      do { try await SideThreads.state.run { [snapshot] in try snapshot.write(to: path) } } catch {
        node.logger.warning("cannot write the peer snapshot", metadata: ["reason": "\(error)"])
      }
    } while state == .stale
    state = .written
  }
}

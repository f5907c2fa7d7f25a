import Cluster
import EventLoop
import Gossip
import JobModel

/// Asks the members of a SQLite cluster which of this node's finished jobs their unfinished work needs.
struct PeerNeeds: NodeComponent, PeerStores {
  let core: NodeCore

  private struct MembersDown: Error, CustomStringConvertible {
    let names: [NodeName]

    var description: String {
      """
      jobs on \(names.map(\.rawValue).joined(separator: ", ")) may need them; retention continues when every member \
      is up or forgotten, or when the disk is low
      """
    }
  }

  init(_ core: NodeCore) { self.core = core }

  func dependencies(among ids: [JobID]) async throws -> [JobID] {
    // Until the node has joined, it does not know its peers.
    guard core.lifecycle.phase == .open else { throw CancellationError() }
    let absent = view.ownership.absent
    // One lost node must not fill the disks of all others.
    if !absent.isEmpty, await core.ownSpace().problems(isShared: false).isEmpty { throw MembersDown(names: absent) }
    let answers = await view.ownership.peers.concurrentMap(on: core.loop) {
      peer -> Result<[JobID], SupervisorError> in
      await Result.of { () async throws(SupervisorError) in
        try await peers.ask(peer, "its jobs' dependencies") { try await $0.call(Calls.neededJobs, ids) }
      }
    }
    return try answers.flatMap { try $0.get() }
  }
}

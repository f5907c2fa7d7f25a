import Cluster
import Distributed
import Gossip

/// What a node executes, and for how long it has been running.
package struct NodeActivity: Sendable {
  package let slots: SlotUsage
  /// The running jobs that only their runner's concurrency limits.
  let uncappedJobs: Int
  /// `nil` if the node is too old to report it.
  let uptimeMilliseconds: Int?
  package var resources: ResourceLoad?

  /// How many jobs the node executes when it is saturated. The unused concurrency of local runners is no room for the
  /// jobs of a cluster runner.
  package func limit(hasClusterRunner: Bool) -> Int {
    slots.isCapConfigured || hasClusterRunner ? slots.cap + uncappedJobs : max(slots.localConcurrency, slots.used)
  }
}

extension NodeActivity: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(slots)
    writer.add(uncappedJobs)
    writer.add(uptimeMilliseconds)
    writer.add(resources)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    slots = try reader.value()
    uncappedJobs = try reader.value()
    uptimeMilliseconds = try reader.value(Int?.self)
    resources = try reader.value(ResourceLoad?.self)
    guard (0...slots.used).contains(uncappedJobs), (uptimeMilliseconds ?? 0) >= 0 else {
      throw MalformedWire("invalid activity")
    }
  }
}

extension RunnerRegistry {
  /// Returns the activity of one node or of all live members, sorted by name.
  package func activities(of target: NodeName? = nil) async -> (nodes: [NodeActivity], unreachable: [NodeName]) {
    let (nodes, members) = (target.map { [$0] } ?? view.ownership.peers + [node], view.ownership.members)
    let answers = await router.askAll(nodes, within: .seconds(1)) { (peer) async throws -> NodeActivity in
      guard members[peer.id.node]?.supports(.activityReports) == false else { return try await peer.activity() }
      let slots = try await peer.slotUsage()
      return NodeActivity(slots: slots, uncappedJobs: max(0, slots.used - slots.cap), uptimeMilliseconds: nil)
    }
    return (answers.values.sorted { $0.slots.node < $1.slots.node }, answers.unreachable)
  }

  /// Returns the latest start of a node within the last hour. `history(of:)` lacks what that node counted before.
  package func recentStart(of target: NodeName?) async -> Timestamp? {
    let uptime = await activities(of: target).nodes.compactMap(\.uptimeMilliseconds).min()
    guard let uptime, uptime < HourlyJobStatistics.minutes * 60_000 else { return nil }
    return Timestamp(milliseconds: Timestamp.now.milliseconds - Int64(uptime))
  }
}

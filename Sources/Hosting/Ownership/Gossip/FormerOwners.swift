import Cluster
import EventLoop
import Gossip
import Logging

/// What a node still has of queues that it may once have owned.
struct QueueLeftovers: Hashable, Sendable {
  /// The released runners whose jobs may wait or run there.
  let runners: [RunnerName]
  /// One page of the starts that count against rate limits.
  let starts: [RatedStart]
  /// That node's time, from which the ages of the starts follow.
  let now: Timestamp
}

extension QueueLeftovers: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(runners)
    writer.add(starts)
    writer.add(now)
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(runners: try reader.value(), starts: try reader.value(), now: try reader.value())
  }
}

/// Finds out what earlier owners have left of a queue, when each node has its own store. Any member may be one: a job
/// can outlast several moves. Their rated starts are copied here, so that they also reach the next owner.
struct FormerOwners: NodeComponent {
  let core: NodeCore
  let giver: JobGiver

  /// How long a silent peer delays a change of owner in which it takes no part.
  private static var patience: Duration { .seconds(2) }

  /// Answers a peer's `survey`.
  func leftovers(of queues: [QueueName], after last: RatedStart.ID?) async throws(SupervisorError) -> QueueLeftovers {
    await flushRates()
    let starts = try await ratedStarts(of: queues, after: last)
    return QueueLeftovers(runners: await giver.runners(of: Set(queues)), starts: starts, now: core.store.time.now)
  }

  /// A read of a hung disk may never return, and cannot be cancelled. The queues then leave without their rate windows.
  private func ratedStarts(of queues: [QueueName], after last: RatedStart.ID?) async throws(SupervisorError)
    -> [RatedStart]
  {
    let store = local.rates.store
    guard core.lifecycle.hasHungDisk else {
      return try await mappingStoreErrors(await store.ratedStarts(of: queues, after: last))
    }
    let (pages, reading) = AsyncStream.makeStream(of: [RatedStart].self)
    core.tasks.start {
      if let page = try? await store.ratedStarts(of: queues, after: last) { reading.yield(page) }
      reading.finish()
    }
    if let page = await core.loop.withTimeout(Self.patience / 2, { await pages.first { _ in true } }) ?? nil {
      return page
    }
    core.logger.warning(
      "the rate limits of queues restart, because their starts cannot be read from the hung disk",
      metadata: ["queues": "\(queues.count)", "first": "\(queues.first?.rawValue ?? "")"])
    return []
  }

  /// Asks all reachable peers about queues that are about to start jobs here.
  /// - Parameter former: the node that is releasing them. It may stop afterwards, so its failure to respond is an error.
  /// - Returns: the nodes that may have jobs, by runner.
  func survey(_ queues: [QueueName], releasedBy former: NodeName? = nil) async throws(SupervisorError) -> [RunnerName:
    Set<NodeName>]
  {
    guard !queues.isEmpty else { return [:] }
    let nodes = view.ownership.peers.filter { $0 == former || view.ownership.members[$0.member]?.state == .alive }
    let answers = await nodes.concurrentMap(on: core.loop) { peer in
      await Result.of { () async throws(SupervisorError) in
        try await copy(queues, from: peer, within: peer == former ? ClusterSystem.defaultLimit : Self.patience).runners
      }
    }
    var givers: [RunnerName: Set<NodeName>] = [:]
    for (peer, answer) in zip(nodes, answers) {
      switch answer {
      case .success(let runners): for runner in runners { givers[runner, default: []].insert(peer) }
      case .failure(let error) where peer == former: throw error
      case .failure(let error):
        core.logger.info(
          "the limits of queues do not count a node that cannot be asked",
          metadata: ["node": "\(peer)", "reason": "\(error)"])
      }
    }
    return givers
  }

  /// Counts the starts of a peer that was unreachable when these queues came here.
  func catchUp(_ queues: [JobQueue], with peer: NodeName) async throws(SupervisorError) {
    if try await copy(queues.map(\.name), from: peer, within: ClusterSystem.defaultLimit).hasStarts {
      try await loadRates(of: queues)
    }
  }

  /// Calls `catchUp` for all queues until it succeeds or the peer is gone.
  func catchUp(with peer: NodeName) async {
    while view.isPresent(peer.member), (try? await catchUp(Array(local.queues.values), with: peer)) == nil {
      guard (try? await core.loop.sleep(for: Self.patience)) != nil else { return }
    }
  }

  private func copy(_ queues: [QueueName], from peer: NodeName, within limit: Duration) async throws(SupervisorError)
    -> (runners: [RunnerName], hasStarts: Bool)
  {
    guard !queues.isEmpty, view.ownership.members[peer.member] != nil else { return ([], false) }
    var last: RatedStart.ID?
    while true {
      let page = try await peers.ask(peer, within: limit, "the limits of queues") { [last] in
        try await $0.call(Calls.leftovers, (of: queues, after: last))
      }
      let now = core.store.time.now
      let starts = page.starts.map { $0.rebased(from: page.now, to: now) }
      if !starts.isEmpty { try await mappingStoreErrors(await local.rates.store.keep(starts, refunding: [])) }
      guard let next = starts.continuation else { return (page.runners, last != nil || !starts.isEmpty) }
      last = next
    }
  }
}

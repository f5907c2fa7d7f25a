import EventLoop
import Gossip
import Logging

/// Finds peers through seeds and the previous run's snapshot: at startup, and again whenever the node is alone.
actor Discovery {
  nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }
  private let node: ClusterContext
  private let identity: NodeIdentity
  private let pushPull: PushPull
  private let snapshots: SnapshotWriter
  private let directorySearch: DirectorySearch
  /// Why this node has found none of its seeds or former peers.
  private var failures = JoinFailures()
  /// The incompatible peer that discovery has last met.
  private var incompatiblePeer: String?
  /// Whether background discovery has started.
  private var isSearchingInBackground = false
  /// The most recently resolved addresses of each seed.
  private var seedAddresses: [String: [MemberAddress]] = [:]

  init(_ node: ClusterContext, _ identity: NodeIdentity, _ pushPull: PushPull, _ snapshots: SnapshotWriter) {
    self.node = node
    self.identity = identity
    self.pushPull = pushPull
    self.snapshots = snapshots
    directorySearch = DirectorySearch(node, pushPull)
  }

  /// See `ClusterNode.join`.
  func join() async -> Bool {
    guard !node.isClosed else { return false }
    let (results, result) = AsyncStream<Bool>.makeStream()
    // Run as a background task of this node, so that `close` cancels it.
    node.tasks.start(on: self) { result.yield(await $0.searchUntilJoinTimeout()) }
    for await hasFound in results { return hasFound }
    return false
  }

  private func searchUntilJoinTimeout() async -> Bool {
    let deadline = MonotonicClock.now + node.configuration.joinTimeout
    var (isFirst, isAlone) = (true, false)
    let hasFormerPeers = await !snapshots.snapshot.peers.isEmpty
    if let directory = node.configuration.directory, hasFormerPeers || !node.configuration.seeds.isEmpty {
      node.tasks.start(on: directorySearch) { await $0.run(directory) }
    }
    while !node.isClosed {
      let search = await searchOnce(until: deadline)
      isAlone = search.isAlone
      record(search)
      if await identity.hasToStop || search.hasFound || isAlone || MonotonicClock.now >= deadline { break }
      if await directorySearch.hasFound { break }
      if isFirst { node.logger.info("no seed has responded yet", metadata: ["reasons": "\(search.reasons)"]) }
      isFirst = false
      try? await node.loop.sleep(for: .milliseconds(500))
    }
    let others = await node.peers().count
    await identity.promote(to: others > 0 ? .member : .alone)
    if let conflict = await versionConflict {
      node.logger.error(
        "the cluster runs an incompatible version; this node stays unready", metadata: ["reason": "\(conflict)"])
    } else if others > 0 {
      node.logger.info("joined", metadata: ["members": "\(others + 1)"])
    } else if await !identity.hasToStop && !isAlone && !node.isClosed {
      node.logger.warning(
        "no seed responded; this node continues alone and keeps trying",
        metadata: ["reasons": "\(failures.reason ?? "timed out")"])
    }
    if !isSearchingInBackground {
      isSearchingInBackground = true
      node.tasks.start(on: self) { await $0.searchInBackground() }
    }
    return others > 0
  }

  /// Retries discovery while this node is alone, so that it rejoins even after its peers have forgotten it.
  ///
  /// While the node has peers, this only refreshes the seed addresses and the outdated peers. Gossip keeps contacting any
  /// seed that is not a live member, because that seed may be on the other side of a network partition.
  private func searchInBackground() async {
    for round in 1... {
      if await !node.peers().isEmpty { failures = JoinFailures() }
      guard (try? await node.loop.sleep(for: .seconds(5))) != nil, !node.isClosed else { return }
      // Only another attempt shows that an outdated peer has gone.
      for address in await pushPull.outdatedPeers.addresses {
        node.tasks.start(on: pushPull) { await $0.run(with: address) }
      }
      if await node.peers().isEmpty {
        logFailures(await searchOnce(until: MonotonicClock.now + node.configuration.joinTimeout))
      } else if round.isMultiple(of: 12) {
        // Every twelfth round is once a minute.
        for seed in node.configuration.seeds { _ = try? await lookUp(seed) }
      }
    }
  }

  // MARK: Failures

  /// See `ClusterNode.joinFailure`.
  var joinFailure: String? {
    get async {
      guard let reason = failures.reason, await node.peers().isEmpty else { return nil }
      return reason
    }
  }

  /// See `ClusterNode.versionConflict`.
  var versionConflict: String? {
    get async {
      // Compatible peers are no excuse: they may have skipped the same release, and would make a second cluster.
      if let reason = await pushPull.outdatedPeers.reason { return reason }
      return await node.peers().isEmpty ? incompatiblePeer : nil
    }
  }

  private func record(_ search: Search) {
    failures.record(search.reasons, hasFound: search.hasFound)
    // A round that was cut short may not have reached that peer.
    incompatiblePeer = search.incompatiblePeer ?? (search.isCutShort ? incompatiblePeer : nil)
  }

  private func logFailures(_ search: Search) {
    record(search)
    guard let reason = failures.reason, failures.isDue(at: MonotonicClock.now), !node.isClosed else { return }
    node.logger.warning("this node still cannot join its cluster", metadata: ["reasons": "\(reason)"])
  }

  // MARK: One round

  /// The outcome of one discovery round.
  private struct Search {
    var hasFound = false
    /// The failure at a peer that shares no protocol version with this node.
    var incompatiblePeer: String?
    /// Whether the round timed out or was cancelled before all results were in.
    var isCutShort = false
    /// The failed lookups and push-pulls. `loopbackOfSeed` is the index of the seed that resolved to the failed
    /// address, if that is a loopback address; otherwise `nil`.
    var failures: [(reason: String, loopbackOfSeed: Int?)] = []
    /// The indices of seeds that resolve to this node itself.
    var ownSeeds: Set<Int> = []

    /// The failure messages, except those for the other loopback addresses of a seed that is this node itself.
    ///
    /// `localhost` resolves to 127.0.0.1 and ::1, and a node listens on only one of them. The failure at the other one
    /// does not mean that a peer is unreachable.
    var reasons: [String] {
      failures.filter { failure in !(failure.loopbackOfSeed.map(ownSeeds.contains) ?? false) }.map(\.reason)
    }
    /// Whether the round ended in time and without a failure. Unless `hasFound` is set, this means that there was no
    /// seed or former peer to contact besides this node itself.
    var isAlone: Bool { !isCutShort && reasons.isEmpty }
  }

  private enum SearchEvent {
    /// A seed's host name resolved to this many addresses.
    case lookedUp(Int)
    /// A push-pull ended. `seed` is the index of the seed that its address came from, if any.
    case result(PushPullResult, seed: Int? = nil, isLoopback: Bool = false)
    case timeIsUp
  }

  /// Runs push-pulls with all seeds and former peers concurrently. After the first success, the others have only
  /// `joinGrace`: an outdated peer gets the time to respond, but an unresponsive seed hardly delays joining.
  private func searchOnce(until deadline: Duration) async -> Search {
    var search = Search()
    guard !node.isClosed else { return search }
    let (events, event) = AsyncStream<SearchEvent>.makeStream()
    let timer = Timer(on: node.loop)
    defer { timer.close() }
    timer.schedule(after: deadline - MonotonicClock.now) { event.yield(.timeIsUp) }
    let formerPeers = await snapshots.snapshot.peers
    var pendingResults = node.configuration.seeds.count + formerPeers.count
    for (seedIndex, seed) in node.configuration.seeds.enumerated() {
      node.tasks.start(on: self) { await $0.contact(seed: seed, seedIndex, event) }
    }
    for peer in formerPeers {
      node.tasks.start(on: self) { event.yield(.result(await $0.pushPull.run(with: peer, isFormerPeer: true))) }
    }
    guard pendingResults > 0 else { return search }
    collecting: for await next in events {
      switch next {
      // The seed was counted as one result, but yields one per address.
      case .lookedUp(let count): pendingResults += count - 1
      case .result(let result, let seed, let isLoopback):
        pendingResults -= 1
        switch result {
        case .done:
          if !search.hasFound {
            let grace = min(node.configuration.joinGrace, max(.zero, deadline - MonotonicClock.now))
            timer.schedule(after: grace) { event.yield(.timeIsUp) }
          }
          search.hasFound = true
        case .isSelf: if let seed { search.ownSeeds.insert(seed) }
        case .incompatible(let reason):
          search.incompatiblePeer = reason
          search.failures.append((reason, nil))
        case .failed(let reason): search.failures.append((reason, isLoopback ? seed : nil))
        }
      case .timeIsUp: break collecting
      }
      if await identity.hasToStop || pendingResults == 0 { return search }
    }
    // The round timed out, or the task was cancelled.
    search.isCutShort = true
    return search
  }

  private func contact(
    seed: (host: String, port: UInt16), _ seedIndex: Int, _ event: AsyncStream<SearchEvent>.Continuation
  ) async {
    do throws(UVError) {
      let addresses = try await lookUp(seed)
      event.yield(.lookedUp(addresses.count))
      for address in addresses {
        let isLoopback = (try? SocketAddress(parsing: address.rawValue))?.isLoopback ?? false
        node.tasks.start(on: self) {
          let result = await $0.pushPull.run(with: address)
          event.yield(.result(result, seed: seedIndex, isLoopback: isLoopback))
        }
      }
    } catch {
      event.yield(.result(.failed("\(error)")))
    }
  }

  /// Resolves a seed and passes its addresses to gossip. Always queries again, because addresses can change.
  private func lookUp(_ seed: (host: String, port: UInt16)) async throws(UVError) -> [MemberAddress] {
    let found = try await SocketAddress.resolve(host: seed.host, port: seed.port, on: node.loop)
    let addresses = found.map { MemberAddress($0.description) }
    seedAddresses["\(seed.host):\(seed.port)"] = addresses
    let all = Array(Set(seedAddresses.values.joined()))
    await node.gossip.perform { swim, _ in
      swim.seeds = all
      return []
    }
    return addresses
  }
}

import Cluster
import EventLoop
import Gossip
import JobModel
import Logging

/// Replaces this node's lists at its peers (`PeerNames`). That adds the names which a peer has missed, and drops those
/// that are no longer in use.
actor NamePublisher: NodeActor {
  nonisolated let core: NodeCore
  private let store: any JobNameStore
  private let names: NameReservations
  private var isStarted = false
  /// The live peers, to tell a return or a restart from other changes.
  private var met: [MemberName: UInt64] = [:]
  /// The lists that are being sent to each peer, and whether they must be sent again.
  private var sending: [NameList: [NodeName: Bool]] = [:]

  private static let pageSize = 4096
  /// A replacement rests this many times as long as it has worked, so that it leaves most of the time to jobs.
  private static let restFactor = 9

  init(_ core: NodeCore, _ store: any JobNameStore, _ names: NameReservations) {
    (self.core, self.store, self.names) = (core, store, names)
  }

  func start() {
    isStarted = true
    for member in view.ownership.members.values { memberChanged(member) }
    core.tasks.start { [self] in
      await core.loop.repeating(every: .seconds(86_400), first: .seconds(600)) { await names.ofPeers.removeForgotten() }
    }
    core.tasks.start { [self] in await core.loop.repeating(every: .seconds(86_400)) { await publish(.stored) } }
    core.tasks.start { await self.followActiveKeys() }
  }

  func memberChanged(_ member: Member) {
    guard isStarted, member.name != node.member else { return }
    let run = member.isPresent && member.supports(.majority) ? member.profile.startedAt : nil
    guard exchange(&met[member.name], with: run) != run, run != nil else { return }
    for list in NameList.allCases { publish(list, at: member.nodeName) }
  }

  /// Frees the unique keys of the jobs that have ended or moved, for the time that this node is down.
  func publishBeforeLeaving() async {
    guard isStarted else { return }
    await core.loop.withTimeout(.seconds(1)) { [met] in
      _ = await Array(met.keys).concurrentMap { peer in try? await self.send(.active, to: peer.nodeName) }
    }
  }

  /// Sends the list of active keys whenever it has changed, for as long as there are any.
  private func followActiveKeys() async {
    var known = (keys: (try? await Set(store.activeKeys())) ?? [], uses: UInt64(0))
    var pause = Duration.seconds(1)
    while (try? await core.loop.sleep(for: pause)) != nil {
      let (start, uses) = (ContinuousClock.now, names.keyUses.count)
      guard let stored = try? await store.activeKeys() else { continue }
      let keys = Set(stored + (await names.unstoredKeys))
      if (keys, uses) != known { publish(.active) }
      known = (keys, uses)
      pause = max(.seconds(1), start.duration(to: .now) * Self.restFactor * (met.count + 1))
      if keys.isEmpty { await names.keyUses.wait(after: uses) }
    }
  }

  private func publish(_ list: NameList) { for peer in met.keys { publish(list, at: peer.nodeName) } }

  private func publish(_ list: NameList, at peer: NodeName) {
    guard sending[list, default: [:]].updateValue(true, forKey: peer) == nil else { return }
    core.tasks.start { await self.keepSending(list, to: peer) }
  }

  private func keepSending(_ list: NameList, to peer: NodeName) async {
    defer { sending[list]?[peer] = nil }
    var pause = RetryDelay(from: .milliseconds(250), upTo: .seconds(60))
    while met[peer.member] != nil, !Task.isCancelled, sending[list]?.updateValue(false, forKey: peer) == true {
      do throws(SupervisorError) { try await send(list, to: peer) } catch {
        core.logger.debug(
          "cannot send this node's job ids to a peer", metadata: ["node": "\(peer)", "reason": "\(error)"])
        sending[list]?[peer] = true
        try? await core.loop.sleep(for: pause.next())
      }
    }
  }

  private func send(_ list: NameList, to peer: NodeName) async throws(SupervisorError) {
    func call(_ page: [ExclusiveName], isFirst: Bool = false, isLast: Bool = false) async throws(SupervisorError) {
      let hashes = page.map(\.stableHash)
      try await peers.ask(peer, "the ids of this node's jobs") { [node] in
        try await $0.call(Calls.replaceNames, (node, list.rawValue, hashes, isFirst, isLast))
      }
    }
    try await call([], isFirst: true)
    // The peer has heard of these before the first page, and the store may get them after it was read.
    var page = await list == .active ? names.unstoredKeys : names.unstored
    if list == .active {
      let keys = try await mappingStoreErrors(await store.activeKeys())
      return try await call(page + keys, isLast: true)
    }
    var cursor: Int64? = .max
    while let position = cursor {
      let start = ContinuousClock.now
      let next = try await mappingStoreErrors(await store.names(before: position, limit: Self.pageSize))
      try await call(exchange(&page, with: []) + next.names, isLast: next.next == nil)
      cursor = next.next
      if cursor == nil { break }
      guard (try? await core.loop.sleep(for: start.duration(to: .now) * Self.restFactor)) != nil else {
        throw .store(.cancelled)
      }
    }
  }
}

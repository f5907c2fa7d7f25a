import EventLoop
import Gossip
import Logging

/// The kind of a request on the push-pull channel: the byte that follows the `LinkChannel` byte.
private enum Mode {
  /// A push-pull: the receiver merges the state and responds with its own.
  static let pushPull: UInt8 = 1
  /// A push only: the receiver merges the updates and sends an empty response.
  static let push: UInt8 = 2
  /// A comparison of large records (`LargeRecordSync`).
  static let largeRecords: UInt8 = 3
  /// The digest of the sender's `OldRemovals`. The response has the receiver's, or is empty if they are the same.
  static let oldRemovals: UInt8 = 4
}

enum PushPullResult: Sendable {
  case done
  /// The address is this node's own.
  case isSelf
  /// The peer belongs to this cluster, but shares no protocol version or default key with this node.
  case incompatible(String)
  case failed(String)
}

/// Sends and merges membership state over peer links. Until this node has joined, it checks for name conflicts first.
actor PushPull {
  nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }
  private let node: ClusterContext
  private let identity: NodeIdentity
  private(set) var outdatedPeers = OutdatedPeers()

  init(_ node: ClusterContext, _ identity: NodeIdentity) {
    self.node = node
    self.identity = identity
  }

  /// Pushes updates to all linked peers and waits up to a second for acknowledgements. Gossip reaches the rest.
  func push(_ state: MembershipState) async {
    let message = [Mode.push] + state.encoded()
    let deadline = MonotonicClock.now + .seconds(1)
    let acknowledging = await node.links.usable.concurrentMap { link in
      (try? await link.request(.pushPull, message, until: deadline)).map { _ in link.name }
    }
    // Two members that exchange claims, but take each other for failed, would adopt the same runners in turn.
    for case let name? in acknowledging {
      guard let member = await node.gossip.member(name), member.state == .failed else { continue }
      node.tasks.start(on: self) { await $0.run(with: member.profile.address) }
    }
  }

  /// Runs a push-pull with the node at an address.
  /// - Parameter isFormerPeer: whether a member had that address in this node's previous run.
  @discardableResult
  func run(with address: MemberAddress, isFormerPeer: Bool = false) async -> PushPullResult {
    if await address == identity.hello.profile.address { return .isSelf }
    switch await node.links.dial(address, orUse: await name(at: address)) {
    case .failure(.isSelf):
      outdatedPeers.note(.isSelf, at: address)
      return .isSelf
    case .failure(let refusal):
      outdatedPeers.note(refusal, at: address)
      node.logger.debug("push-pull failed", metadata: ["address": "\(address)", "reason": "\(refusal)"])
      if case .protocolVersions = refusal { return .incompatible("\(address): \(refusal)") }
      if refusal == .notOfThisCluster, isFormerPeer, node.configuration.hasDefaultKey {
        return .incompatible(
          "\(address): \(refusal); if it runs an older release or as another user, stop all nodes and start them "
            + "with one release and one user, or give them the same cluster.keys")
      }
      return .failed("\(address): \(refusal)")
    case .success(let link):
      outdatedPeers.note(nil, at: address)
      if await identity.hello.standing != .member, let refusal = await checkName(link) { return refusal }
      do { try await syncOldRemovals(link) } catch { return .failed("\(address): \(error)") }
      // If the peer's state makes this node raise its incarnation, for example because it lists this node as failed,
      // run a second push-pull so that the peer receives the refutation.
      for _ in 0..<2 {
        let incarnationBefore = await node.gossip.membership.me.incarnation
        let message = [Mode.pushPull] + (await smallState())
        let answer: [UInt8]
        do throws(ClusterError) {
          answer = try await link.request(.pushPull, message, until: MonotonicClock.now + .seconds(10))
        } catch {
          return .failed("\(address): \(error)")
        }
        guard let theirs = try? MembershipState(decoding: answer) else {
          return .failed("\(address): invalid push-pull response")
        }
        let own = await identity.hello.profile
        // An entry with this node's address is about a process that has ended.
        outdatedPeers.add(from: theirs.updates.filter { $0.profile.address != own.address }, ours: own.protocols)
        await node.gossip.perform { $0.merge(theirs, at: $1) }
        if await node.gossip.membership.me.incarnation == incarnationBefore { break }
      }
      do { try await syncLargeRecords(link) } catch { return .failed("\(address): \(error)") }
      return .done
    }
  }

  /// Runs a push-pull if the link leads to another process than the one that the member table describes.
  ///
  /// A peer that lost its disk and restarted between two probes is never suspected. Without seeds it finds nobody, and
  /// it sends no digest to addresses that it does not know, so nothing else would bring it back.
  func runIfRestarted(_ link: PeerLink) async {
    if let address = await restartedAddress(of: link) { await run(with: address) }
  }

  func restartedAddress(of link: PeerLink) async -> MemberAddress? {
    guard let known = await node.gossip.member(link.name), known.isPresent,
      known.profile.address == link.peer.profile.address, known.profile.startedAt != link.peer.profile.startedAt
    else { return nil }
    return known.profile.address
  }

  /// Returns the encoded state without its large records.
  private func smallState() async -> [UInt8] {
    var state = await node.gossip.membership.state
    state.records.removeAll { $0.largeID != nil }
    return state.encoded()
  }

  /// Precedes the exchange of states, so that neither side offers what the other knows to be deleted.
  private func syncOldRemovals(_ link: PeerLink) async throws {
    let own = await node.gossip.membership.oldRemovals
    let deadline = MonotonicClock.now + .seconds(10)
    let response = try await link.request(.pushPull, [Mode.oldRemovals] + own.digest.wireBytes, until: deadline)
    guard !response.isEmpty else { return }
    let theirs = try Record.decode(response)
    await node.gossip.perform { swim, now in theirs.flatMap { swim.record($0, at: now) } }
    let missing = MembershipState(records: Array(Set(own.all).subtracting(theirs)))
    guard !missing.records.isEmpty else { return }
    _ = try await link.request(.pushPull, [Mode.push] + missing.encoded(), until: deadline)
  }

  private func syncLargeRecords(_ link: PeerLink) async throws {
    let own = LargeRecordSync(await node.gossip.membership.records.all)
    let deadline = MonotonicClock.now + .seconds(60)
    let response = try LargeRecordSync.Response(
      wireBytes: try await link.request(.pushPull, [Mode.largeRecords] + own.ids.wireBytes, until: deadline))
    await node.gossip.perform { swim, now in response.records.flatMap { swim.record($0, at: now) } }
    guard !response.wanted.isEmpty else { return }
    let wanted = MembershipState(records: own.records(Set(response.wanted)))
    _ = try await link.request(.pushPull, [Mode.push] + wanted.encoded(), until: deadline)
  }

  /// Checks whether a member already has this node's name, before this node announces itself.
  /// - Returns: why it must not join, if so.
  private func checkName(_ link: PeerLink) async -> PushPullResult? {
    let pullOnly = [Mode.pushPull] + MembershipState().encoded()
    guard let answer = try? await link.request(.pushPull, pullOnly, until: MonotonicClock.now + .seconds(10)),
      let known = try? MembershipState(decoding: answer)
    else { return .failed("\(link.peer.profile.address): it did not send its member list") }
    return await resolveNameConflicts(known.updates)
  }

  /// Dials every alive or suspected member in `updates` that has this node's name but another address.
  /// - Returns: why this node must not join, if so.
  private func resolveNameConflicts(_ updates: [MemberUpdate]) async -> PushPullResult? {
    for update in updates where update.name == node.name && [.alive, .suspect].contains(update.state) {
      let address = update.profile.address
      guard await address != identity.hello.profile.address else { continue }
      // If that member is alive, the handshake reveals the conflict and `NodeIdentity` decides which node stops.
      let result = await node.links.dial(
        address, until: MonotonicClock.now + node.configuration.links.nameConflictTimeout)
      if await identity.hasToStop { return .failed("\(address): it has this node's name") }
      switch result {
      // The entry is from an earlier run of this node: the address is now unused or belongs to someone else.
      case .success, .failure(.notListening), .failure(.isSelf), .failure(.notOfThisCluster), .failure(.untrusted),
        .failure(.protocolVersions):
        continue
      // The other node is alive but yields the name.
      case .failure(.sameName): continue
      // It may be paused, or unreachable only from here. Wait for the cluster's failure detector to decide.
      case .failure(.timedOut), .failure(.connection), .failure(.nameTaken), .failure(.closed):
        return .failed("\(address): a member with this node's name does not respond, but is not yet declared failed")
      }
    }
    return nil
  }

  private func name(at address: MemberAddress) async -> MemberName? {
    await node.gossip.members.first { $0.profile.address == address && $0.name != node.name }?.name
  }

  /// - Parameter message: the channel byte, the `Mode` byte, then the encoded state.
  func respond(_ message: [UInt8]) async -> [UInt8] {
    if message.count > 1, message[1] == Mode.oldRemovals {
      let own = await node.gossip.membership.oldRemovals
      return message[2...].elementsEqual(own.digest.wireBytes) ? [] : Record.encoded(own.all)
    }
    if message.count > 1, message[1] == Mode.largeRecords {
      guard let ids = try? [String](wireBytes: Array(message[2...])) else { return [] }
      return LargeRecordSync(await node.gossip.membership.records.all).response(to: ids).wireBytes
    }
    guard message.count > 1, let state = try? MembershipState(decoding: Array(message[2...])) else {
      return []
    }
    // Check for a name conflict before joining, even if the peer started the push-pull.
    if await identity.hello.standing != .member, await resolveNameConflicts(state.updates) != nil { return [] }
    await node.gossip.perform { $0.merge(state, at: $1) }
    return message[1] == Mode.pushPull ? await smallState() : []
  }
}

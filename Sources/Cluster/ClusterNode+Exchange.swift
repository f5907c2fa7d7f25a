import EventLoop
import Gossip
import Logging

// Push-pull with one member, and the snapshot of peers that persists across restarts.

/// The first byte of a message on the exchange channel.
enum Mode {
  /// A push-pull: the receiver merges the state and responds with its own.
  static let pushPull: UInt8 = 1
  /// A push only: the receiver merges the updates and sends an empty response.
  static let push: UInt8 = 2
}

enum PushPullResult: Sendable {
  case done
  /// The address is this node's own.
  case isSelf
  case failed(String)
}

extension ClusterNode {
  /// Runs a push-pull with the node at an address.
  @discardableResult
  func pushPull(with address: MemberAddress) async -> PushPullResult {
    guard let links, let gossip else { return .failed("this node is not in a cluster") }
    if address == hello?.profile.address { return .isSelf }
    switch await links.dial(address, orUse: await name(at: address)) {
    case .failure(.isSelf): return .isSelf
    case .failure(let refusal):
      logger.debug("push-pull failed", metadata: ["address": "\(address)", "reason": "\(refusal)"])
      return .failed("\(address): \(refusal)")
    case .success(let link):
      if hello?.standing != .member, let refusal = await checkName(link) { return refusal }
      // Repeat once if the merge made this node refute something, so that the peer receives the refutation.
      for _ in 0..<2 {
        let before = await gossip.membership.me.incarnation
        let message = [Mode.pushPull] + (await gossip.membership.state.encoded())
        let answer: [UInt8]
        do throws(ClusterError) {
          answer = try await link.request(.pushPull, message, until: MonotonicClock.now + .seconds(10))
        } catch {
          return .failed("\(address): \(error)")
        }
        guard let theirs = try? MembershipState(decoding: answer) else {
          return .failed("\(address): invalid push-pull response")
        }
        await gossip.perform { $0.merge(theirs, at: $1) }
        if await gossip.membership.me.incarnation == before { break }
      }
      return .done
    }
  }

  /// Checks whether a member already has this node's name, before this node announces itself.
  /// - Returns: why it must not join, if so.
  private func checkName(_ link: PeerLink) async -> PushPullResult? {
    let nothing = [Mode.pushPull] + MembershipState(updates: [], claims: []).encoded()
    guard let answer = try? await link.request(.pushPull, nothing, until: MonotonicClock.now + .seconds(10)),
      let known = try? MembershipState(decoding: answer)
    else { return .failed("\(link.peer.profile.address): it did not send its member list") }
    return await resolveNameConflicts(known.updates)
  }

  /// Dials every present member in `updates` that has this node's name but another address.
  /// - Returns: why this node must not join, if so.
  private func resolveNameConflicts(_ updates: [MemberUpdate]) async -> PushPullResult? {
    for update in updates where update.name == name && [.alive, .suspect].contains(update.state) {
      let address = update.profile.address
      guard address != hello?.profile.address else { continue }
      // If that member is alive, the handshake reveals the conflict and `resolveNameConflict` decides which node stops.
      let result = await links?.dial(address, until: MonotonicClock.now + configuration.links.nameConflictTimeout)
      if hasToStop { return .failed("\(address): it has this node's name") }
      switch result {
      // The entry is from an earlier run of this node: the address is now unused or belongs to someone else.
      case .success, .failure(.notListening), .failure(.isSelf), .failure(.notOfThisCluster), .failure(.untrusted),
        .failure(.protocolVersions):
        continue
      // The other node is alive but yields the name.
      case .failure(.sameName): continue
      // It may be paused, or unreachable only from here. Wait for the cluster's failure detector to decide.
      case .failure(.timedOut), .failure(.connection), .failure(.nameTaken), .failure(.closed), nil:
        return .failed("\(address): a member of this node's name does not answer, and has not failed yet")
      }
    }
    return nil
  }

  private func name(at address: MemberAddress) async -> MemberName? {
    await gossip?.membership.members.first { $0.profile.address == address && $0.name != name }?.name
  }

  /// - Parameter message: the channel byte, the `Mode` byte, then the encoded state.
  func respond(_ message: [UInt8]) async -> [UInt8] {
    guard let gossip, message.count > 1, let state = try? MembershipState(decoding: Array(message[2...])) else {
      return []
    }
    // Check for a name conflict before joining, even if the peer started the push-pull.
    if hello?.standing != .member, await resolveNameConflicts(state.updates) != nil { return [] }
    await gossip.perform { $0.merge(state, at: $1) }
    return message[1] == Mode.pushPull ? await gossip.membership.state.encoded() : []
  }

  // MARK: Peer snapshot

  enum MemoryState: Sendable {
    case written, planned, writing
    /// Being written, and out of date already.
    case stale
  }

  /// Schedules a write of the peer snapshot, coalescing changes for a second.
  func planMemory() {
    switch memoryState {
    case .planned, .stale: break
    case .writing: memoryState = .stale
    case .written:
      guard !isClosed else { return }
      memoryState = .planned
      begin { node in
        // Write even if cancelled, so that a stopping node saves its final snapshot.
        try? await node.loop.sleep(for: .seconds(1))
        await node.remember()
      }
    }
  }

  func remember() async {
    guard let gossip else { return }
    repeat {
      memoryState = .writing
      var next = PeerSnapshot()
      next.incarnation = await gossip.membership.me.incarnation
      next.peers = await gossip.membership.members.filter { $0.name != name && $0.state != .left }.map(
        \.profile.address)
      // Keep the previous peers, so that a network outage does not erase them.
      if next.peers.isEmpty { next.peers = memory.peers }
      memory = next
      let (written, path) = (next, configuration.memory)
      do { try await loop.blocking { try written.write(to: path) } } catch {
        logger.warning("cannot write the peer snapshot", metadata: ["reason": "\(error)"])
      }
    } while memoryState == .stale
    memoryState = .written
  }
}

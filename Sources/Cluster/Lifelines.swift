import EventLoop
import Gossip
import TLS

/// Keeps an authenticated connection to each peer, whose clean end proves that a process has exited. It carries nothing
/// but `HeldResults`.
///
/// The kernel closes a dead process's idle socket cleanly, while a living process and a rejecting firewall only reset
/// it. A peer link cannot serve: a crash with unread data resets it too.
actor Lifelines {
  nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }

  private let node: ClusterContext
  private let onExit: @Sendable (Hello) -> Void
  private var lines: [ObjectIdentifier: (stream: TLSStream, peer: Hello, held: HeldResults)] = [:]
  /// The processes whose lifelines have ended cleanly, until their addresses are used again.
  private var ended: [MemberAddress: (peer: Hello, held: Set<UInt64>)] = [:]
  private var dialling: Set<MemberName> = []
  private var provesExit = true
  private var held = HeldResults()

  /// - Parameter onExit: called on the loop when a process has certainly exited.
  init(_ node: ClusterContext, onExit: @escaping @Sendable (Hello) -> Void) {
    (self.node, self.onExit) = (node, onExit)
  }

  /// Whether the process at an address has certainly exited.
  func hasExited(at address: MemberAddress) async -> Bool {
    guard let process = ended[address]?.peer, await PortProbe.isRefused(at: address.rawValue, on: node.loop) else {
      return false
    }
    return ended[address]?.peer == process
  }

  func heldResults(at address: MemberAddress) -> Set<UInt64> { ended[address]?.held ?? [] }

  func setHeldResults(_ leases: Set<UInt64>) {
    let bytes = held.change(to: leases)
    if !bytes.isEmpty { for line in lines.values { line.stream.write(bytes) } }
  }

  /// Drops the proof about an address, at which another process may listen by now.
  func forgetExit(at address: MemberAddress) { ended[address] = nil }

  /// Makes this process's exit look like silence to its peers, or undoes that.
  func setProvesExit(_ proves: Bool) {
    guard exchange(&provesExit, with: proves) != proves else { return }
    for line in lines.values { line.stream.setResetsOnClose(!proves) }
  }

  /// Dials a linked peer unless there is a lifeline to it. The node with the smaller name dials first.
  func connect(_ name: MemberName) {
    guard dialling.insert(name).inserted else { return }
    node.tasks.start(on: self) { await $0.dial(name) }
  }

  private func dial(_ name: MemberName) async {
    defer { dialling.remove(name) }
    if name < node.name, await lacksLine(to: name) != nil { try? await node.loop.sleep(for: .milliseconds(500)) }
    var pause = RetryDelay(from: .milliseconds(100), upTo: .seconds(5))
    while !node.isClosed, let peer = await lacksLine(to: name) {
      await node.links.connector.dialLifeline(to: peer.profile.address)
      if await lacksLine(to: name) != nil { try? await node.loop.sleep(for: pause.next()) }
    }
  }

  private func lacksLine(to name: MemberName) async -> Hello? {
    guard let peer = await node.links.link(to: name)?.peer, peer.profile.supports(.lifelines) else { return nil }
    return lines.values.contains { $0.peer.instance == peer.instance } ? nil : peer
  }

  func add(_ stream: TLSStream, to peer: Hello) {
    guard !node.isClosed else { return stream.reset() }
    ended[peer.profile.address] = nil
    lines[ObjectIdentifier(stream)] = (stream, peer, HeldResults())
    if !held.leases.isEmpty { stream.write(HeldResults.encode(held.leases)) }
    if !provesExit { stream.setResetsOnClose(true) }
    stream.startReading { event in
      self.assumeIsolated { me in
        switch event {
        case .bytes(let bytes): me.lines[ObjectIdentifier(stream)]?.held.receive(bytes)
        case .end: me.remove(stream, isClean: true)
        case .failed:
          if case .truncated? = stream.failure {
            me.remove(stream, isClean: !stream.endHidesError())
          } else {
            me.remove(stream, isClean: false)
          }
        }
      }
    }
  }

  private func remove(_ stream: TLSStream, isClean: Bool) {
    guard let (_, peer, held) = lines.removeValue(forKey: ObjectIdentifier(stream)) else { return }
    stream.reset()
    let address = peer.profile.address
    // The end may be read after the next process has connected.
    let isReplaced = lines.values.contains {
      $0.peer.profile.address == address && $0.peer.profile.startedAt > peer.profile.startedAt
    }
    if isClean, !isReplaced {
      ended[address] = (peer, held.leases)
      node.tasks.start(on: self) { await $0.confirmExit(of: peer) }
    }
    connect(peer.name)
  }

  /// The kernel may close the listener a moment after the lifeline.
  private func confirmExit(of peer: Hello) async {
    var pause = RetryDelay(from: .milliseconds(10), upTo: .milliseconds(500))
    for _ in 0..<10 where ended[peer.profile.address]?.peer == peer {
      if await hasExited(at: peer.profile.address) { return onExit(peer) }
      guard (try? await node.loop.sleep(for: pause.next())) != nil else { return }
    }
  }

  /// Call it once this node runs nothing any more, or after `setProvesExit(false)`.
  func close() {
    for line in exchange(&lines, with: [:]).values {
      if provesExit { line.stream.close() } else { line.stream.reset() }
    }
  }
}

extension ClusterNode {
  /// Whether a peer's process has certainly exited, so that its guard has killed its jobs.
  /// - Parameter address: where the process has listened.
  package func hasExited(_ member: Member, at address: String) async -> Bool {
    guard member.supports(.lifelines) else { return await PortProbe.isRefused(at: address, on: loop) }
    return await lifelines?.hasExited(at: MemberAddress(address)) ?? false
  }

  /// The numbers of the job leases whose results a process had on its disk when it exited.
  package func heldResults(at address: String) async -> Set<UInt64> {
    await lifelines?.heldResults(at: MemberAddress(address)) ?? []
  }

  /// Tells peers which job leases to spare if this process exits. Call it on the loop.
  package nonisolated func setHeldResults(_ leases: Set<UInt64>) {
    assumeIsolated { $0.lifelines?.assumeIsolated { $0.setHeldResults(leases) } }
  }

  /// While it is off, peers take this process's exit for silence, and wait for its leases. Call it on the loop.
  package nonisolated func setProvesExit(_ proves: Bool) {
    assumeIsolated { $0.lifelines?.assumeIsolated { $0.setProvesExit(proves) } }
  }
}

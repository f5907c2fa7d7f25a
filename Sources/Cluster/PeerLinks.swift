import EventLoop
import Gossip
import TLS

/// A node's links to all its peers, normally one per peer.
///
/// A second link appears when both nodes dial at once, or when one notices a broken link before the other. The node
/// with the smaller name then keeps the newer link and retires the older, which closes after its last call.
actor PeerLinks {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  enum Event: Sendable {
    case up(PeerLink)
    /// A link ended, and no usable link to that peer remains.
    case down(MemberName, PeerLink.End)
    case lifeline(TLSStream, Hello)
    /// A handshake failed, for example on authentication or protocol versions.
    case refused(LinkRefusal, from: String)
  }

  /// Lazy only because its event handler needs `self`.
  private(set) lazy var connector = LinkConnector(
    initialHello, LinkSecurity(keyring, certificates), on: loop, limits: limits, tasks: tasks, server: server,
    onEvent: eventHandler { $0.handle($1) })
  private let initialHello: Hello
  private var keyring: Keyring
  private var certificates: LinkCertificates?
  private let limits: LinkLimits
  private let server: PeerLink.Server
  private let onEvent: @Sendable (Event) -> Void

  /// Every link that has not ended, by peer; the newest last.
  private var links: [MemberName: [PeerLink]] = [:]
  /// Links that have ended but still hold resources on the loop.
  private var ending: [ObjectIdentifier: PeerLink] = [:]
  private let tasks: BackgroundTasks

  init(
    _ hello: Hello, _ keyring: Keyring, _ certificates: LinkCertificates? = nil, on loop: EventLoop,
    limits: LinkLimits,
    server: @escaping PeerLink.Server, onEvent: @escaping @Sendable (Event) -> Void
  ) {
    initialHello = hello
    self.keyring = keyring
    self.certificates = certificates
    tasks = BackgroundTasks(on: loop)
    self.loop = loop
    self.limits = limits
    self.server = server
    self.onEvent = onEvent
  }

  /// Replaces the keyring and ends links whose key was removed.
  ///
  /// If this node dialled a link with a key that is still in the keyring but no longer its first, it dials a
  /// replacement with the new first key. The old link then closes gracefully, so no call fails when the operator later
  /// removes the old key.
  func use(_ keyring: Keyring) {
    self.keyring = keyring
    revalidate()
  }
  /// Replaces the certificates and ends links whose peer certificate is revoked or no longer trusted.
  func use(_ certificates: LinkCertificates) {
    self.certificates = certificates
    revalidate()
  }

  /// Dials a replacement for each link. The old ones close after their last call.
  func redial() {
    for link in usable { tasks.start { _ = await self.dial(link.peer.profile.address) } }
  }

  /// Ends links whose peer certificate has expired. Their replacements must authenticate again.
  /// - Parameter date: the current time, in seconds since 1970.
  func endExpired(at date: Int64) {
    for link in all {
      if let reason = link.credential.expiry(at: date) { link.assumeIsolated { $0.end(.lost(reason)) } }
    }
  }

  private func revalidate() {
    let security = LinkSecurity(keyring, certificates)
    connector.assumeIsolated { $0.use(security) }
    for link in all {
      if let refusal = security.refusal(of: link.credential, by: link.name) {
        let reason = refusal == .notOfThisCluster ? "its key was removed from the keyring" : "\(refusal)"
        link.assumeIsolated { $0.end(.lost(reason)) }
      } else if !security.prefers(link.credential), link.isDialler {
        tasks.start { _ = await self.dial(link.peer.profile.address) }
      }
    }
  }

  /// The link to a peer on which calls can be made, if there is one.
  func link(to name: MemberName) -> PeerLink? {
    links[name]?.last { $0.assumeIsolated { $0.isUsable } }
  }
  /// Every link that has not ended.
  var all: [PeerLink] { links.values.flatMap(\.self) }
  /// One usable link per peer, sorted by peer name.
  var usable: [PeerLink] { links.keys.sorted().compactMap { link(to: $0) } }

  /// Returns a usable link to the node at an address, connecting if necessary.
  /// - Parameters:
  ///   - name: the member that should be there; if there is a link to it already, that one is used.
  ///   - deadline: when the caller stops waiting, in `MonotonicClock` time. The connection attempt goes on, since other
  ///     callers may be waiting for it.
  func dial(
    _ address: MemberAddress, orUse name: MemberName? = nil, until deadline: Duration? = nil
  ) async -> Result<PeerLink, LinkRefusal> {
    if let link = name.flatMap({ link(to: $0) }) { return .success(link) }
    var result = await connector.connection(to: address, until: deadline)
    // When both ends dial at the same time, the peer may have kept the other connection and retired this one.
    // Use that other link, or dial again, at most three times, if it is not established yet.
    for _ in 0..<3 {
      guard case .success(let newLink) = result, await !newLink.isUsable else { break }
      if let link = link(to: newLink.name) {
        // That link may be to another node of the same name, at another address.
        let (existing, dialled) = (link.peer, newLink.peer)
        let isSame = existing.instance == dialled.instance || existing.profile.address == dialled.profile.address
        return isSame ? .success(link) : .failure(.nameTaken(by: existing.profile.address))
      }
      result = await connector.connection(to: address, until: deadline)
    }
    return result
  }

  // MARK: Duplicate links

  private func handle(_ event: LinkConnector.Event) {
    switch event {
    case .established(let link, let rest): register(link, rest)
    case .ended(let link, let end): ended(link, end)
    case .lifeline(let stream, let peer): onEvent(.lifeline(stream, peer))
    case .refused(let refusal, let address): onEvent(.refused(refusal, from: address))
    }
  }

  private func register(_ link: PeerLink, _ rest: [UInt8]) {
    let (name, others) = (link.name, links[link.name] ?? [])
    if let member = self.link(to: name), member.peer.instance != link.peer.instance {
      // Another process claims the name of a linked member. `link(to:)` picks the last usable link, so insert the new
      // one at the front, where it gets no calls until the existing member is known to be gone.
      links[name] = [link] + others
      tasks.start { await self.arbitrate(link, against: member) }
    } else {
      links[name] = others + [link]
      replace(others, by: link)
    }
    onEvent(.up(link))
    link.assumeIsolated { $0.start(rest) }
  }

  /// Resolves a name conflict between a linked member and a new process. The newcomer takes over the name only if the
  /// member answers a ping on none of its links; the newcomer's `Hello.Standing` plays no part.
  private func arbitrate(_ newcomer: PeerLink, against member: PeerLink) async {
    var pinged = [member]
    while true {
      let isAlive = await pinged.last!.ping(within: limits.nameConflictTimeout)
      guard await !connector.isClosed, let all = links[newcomer.name], all.contains(where: { $0 === newcomer }) else {
        return
      }
      if isAlive {
        onEvent(.refused(.nameTaken(by: member.peer.profile.address), from: newcomer.peer.profile.address.rawValue))
        return await newcomer.retire()
      }
      // That link may just have been replaced, so try the member's other links.
      let next = all.last { link in
        link.peer.instance == member.peer.instance && link.assumeIsolated { $0.isUsable }
          && !pinged.contains { $0 === link }
      }
      if let next {
        pinged.append(next)
      } else {
        let others = all.filter { $0 !== newcomer }
        links[newcomer.name] = others + [newcomer]
        return replace(others, by: newcomer)
      }
    }
  }

  /// Makes `link` supersede `others`, the older links to the peer of that name.
  ///
  /// Links to an earlier process of the peer end at once. Duplicate links to the same process are retired, but only by
  /// the node with the smaller name, so that the two ends do not each retire a different link.
  private func replace(_ others: [PeerLink], by link: PeerLink) {
    for other in others {
      if other.peer.instance != link.peer.instance {
        other.assumeIsolated { $0.end(.lost("its node was restarted")) }
      } else if initialHello.name < link.name {
        other.assumeIsolated { $0.retire() }
      }
    }
  }

  private func ended(_ link: PeerLink, _ end: PeerLink.End) {
    let name = link.name
    links[name]?.removeAll { $0 === link }
    if links[name]?.isEmpty == true { links[name] = nil }
    ending[ObjectIdentifier(link)] = link
    tasks.start { await self.awaitCleanup(link) }
    if self.link(to: name) == nil { onEvent(.down(name, end)) }
  }

  private func awaitCleanup(_ link: PeerLink) async {
    await link.closed()
    ending[ObjectIdentifier(link)] = nil
  }

  // MARK: Closing

  /// Ends the links to a failed peer, failing their calls at once.
  ///
  /// `startedAt` identifies the process that failed, so a link to a restarted process of that peer is kept.
  func drop(_ name: MemberName, startedAt: UInt64) {
    for link in links[name] ?? [] where link.peer.profile.startedAt == startedAt {
      link.assumeIsolated { $0.end(.lost("the node has failed")) }
    }
  }

  /// Retires the links to a leaving peer: new calls are refused, and calls in flight may complete.
  func retire(_ name: MemberName) {
    for link in links[name] ?? [] { link.assumeIsolated { $0.retire() } }
  }

  /// Closes the listener and all links, and waits until they have released their resources on the loop.
  func close() async {
    await connector.close()
    for link in all + ending.values { await link.close(within: limits.closeTimeout) }
    await tasks.cancelAndWait()
  }
}

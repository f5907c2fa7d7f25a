import EventLoop
import Gossip
import TLS

/// A node's links to all its peers, normally one per peer.
///
/// A second link appears when both nodes dial at once, or when one notices a broken link before the other. The node
/// with the smaller name then keeps the newer link and retires the older, which closes after its last call. Dialling
/// and accepting are in `PeerLinks+Connecting.swift`.
actor PeerLinks {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  enum Event: Sendable {
    case up(PeerLink)
    /// The last link to a peer ended.
    case down(MemberName, PeerLink.End)
    /// A handshake failed, for example on authentication or protocol versions.
    case refused(LinkRefusal, from: String)
  }

  var hello: Hello
  private(set) var security: LinkSecurity
  private var keyring: Keyring
  private var certificates: LinkCertificates?
  let limits: LinkLimits
  private let server: PeerLink.Server
  let onEvent: @Sendable (Event) -> Void

  var listener: TCPListener?
  /// Every link that has not ended, by peer; the newest last.
  private var links: [MemberName: [PeerLink]] = [:]
  /// Links that have ended but still hold resources on the loop.
  private var ending: [ObjectIdentifier: PeerLink] = [:]
  /// Pending inbound handshakes, keyed by arrival order.
  var pendingHandshakes: [UInt64: Handshake] = [:]
  var dialling: [MemberAddress: Dial] = [:]
  /// The background tasks, which `close` awaits.
  private var tasks: [UInt64: Task<Void, Never>] = [:]
  private var lastNumber: UInt64 = 0
  private(set) var isClosed = false

  init(
    _ hello: Hello, _ keyring: Keyring, _ certificates: LinkCertificates? = nil, on loop: EventLoop,
    limits: LinkLimits,
    server: @escaping PeerLink.Server, onEvent: @escaping @Sendable (Event) -> Void
  ) {
    self.hello = hello
    self.keyring = keyring
    self.certificates = certificates
    security = LinkSecurity(keyring, certificates)
    self.loop = loop
    self.limits = limits
    self.server = server
    self.onEvent = onEvent
  }

  func use(_ hello: Hello) { self.hello = hello }
  /// Replaces the keyring and ends links whose key was removed. The dialling end replaces a link whose key is no longer
  /// the first, so that removing that key later fails no call.
  func use(_ keyring: Keyring) {
    self.keyring = keyring
    revalidate()
  }
  /// Replaces the certificates and ends links whose peer certificate is revoked or no longer trusted.
  func use(_ certificates: LinkCertificates) {
    self.certificates = certificates
    revalidate()
  }

  /// Ends links whose peer certificate has expired. Their replacements must authenticate again.
  /// - Parameter date: the current time, in seconds since 1970.
  func endExpired(at date: Int64) {
    for link in all {
      if let reason = link.credential.expiry(at: date) { link.assumeIsolated { $0.end(.lost(reason)) } }
    }
  }

  private func revalidate() {
    security = LinkSecurity(keyring, certificates)
    for link in all {
      if let refusal = security.refusal(of: link.credential, by: link.name) {
        let reason = refusal == .notOfThisCluster ? "its key was taken out of the ring" : "\(refusal)"
        link.assumeIsolated { $0.end(.lost(reason)) }
      } else if !security.prefers(link.credential), link.isDialler {
        begin { _ = await $0.dial(link.peer.profile.address) }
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

  // MARK: Choosing

  /// Turns a connection into a link after its handshake.
  func adopt(_ stream: TLSStream, _ outcome: Handshake.Outcome, isDialler: Bool) -> PeerLink {
    let version = min(outcome.peer.profile.protocols.upperBound, hello.profile.protocols.upperBound)
    let link = PeerLink(
      stream, peer: outcome.peer, credential: outcome.credential, version: version, isDialler: isDialler, on: loop,
      limits: limits, server: server, onEnd: { [weak self] link, end in self?.assumeIsolated { $0.ended(link, end) } })
    let (name, others) = (link.name, links[link.name] ?? [])
    if let member = self.link(to: name), member.peer.instance != link.peer.instance {
      // Insert it at the front, so that it gets no calls until the existing member is known to be gone.
      links[name] = [link] + others
      begin { await $0.arbitrate(link, against: member) }
    } else {
      links[name] = others + [link]
      replace(others, by: link)
    }
    onEvent(.up(link))
    link.assumeIsolated { $0.start(outcome.rest) }
    return link
  }

  /// Resolves a name conflict between a linked member and a new process. Whatever the newcomer's hello says, it takes
  /// over only if the member responds on none of its links.
  private func arbitrate(_ newcomer: PeerLink, against member: PeerLink) async {
    var asked = [member]
    while true {
      let lives = await asked.last!.ping(within: limits.nameConflictTimeout)
      guard !isClosed, let all = links[newcomer.name], all.contains(where: { $0 === newcomer }) else { return }
      if lives {
        onEvent(.refused(.nameTaken(by: member.peer.profile.address), from: newcomer.peer.profile.address.rawValue))
        return await newcomer.retire()
      }
      // That link may just have been replaced, so try the member's other links.
      let next = all.last { link in
        link.peer.instance == member.peer.instance && link.assumeIsolated { $0.isUsable }
          && !asked.contains { $0 === link }
      }
      if let next {
        asked.append(next)
      } else {
        let others = all.filter { $0 !== newcomer }
        links[newcomer.name] = others + [newcomer]
        return replace(others, by: newcomer)
      }
    }
  }

  private func replace(_ others: [PeerLink], by link: PeerLink) {
    let name = link.name
    for other in others {
      if other.peer.instance != link.peer.instance {
        other.assumeIsolated { $0.end(.lost("its node was restarted")) }
      } else if hello.name < name {
        other.assumeIsolated { $0.retire() }
      }
    }
  }

  private func ended(_ link: PeerLink, _ end: PeerLink.End) {
    let name = link.name
    links[name]?.removeAll { $0 === link }
    if links[name]?.isEmpty == true { links[name] = nil }
    ending[ObjectIdentifier(link)] = link
    begin { links in
      await link.closed()
      links.ending[ObjectIdentifier(link)] = nil
    }
    if self.link(to: name) == nil { onEvent(.down(name, end)) }
  }

  // MARK: Closing

  /// Ends the links to a failed peer, failing their calls at once. Keeps a link to a restarted process of that peer.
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
    beginClosing()
    while let task = tasks.values.first { await task.value }
  }

  private func beginClosing() {
    isClosed = true
    stopListening()
    for dial in dialling.values {
      dial.attempt?.cancel()
      dial.handshake?.assumeIsolated { $0.cancel() }
    }
    for handshake in pendingHandshakes.values { handshake.assumeIsolated { $0.cancel() } }
    for link in all + ending.values { link.assumeIsolated { $0.close(within: limits.closeTimeout) } }
  }

  func takeNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }

  /// Runs something in the background; `close` waits for its end.
  func begin(_ body: @escaping @Sendable (isolated PeerLinks) async -> Void) {
    let number = takeNumber()
    tasks[number] = Task(executorPreference: loop) { await self.carryOut(number, body) }
  }

  private func carryOut(_ number: UInt64, _ body: @Sendable (isolated PeerLinks) async -> Void) async {
    await body(self)
    tasks[number] = nil
  }
}

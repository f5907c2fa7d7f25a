import EventLoop
import Gossip
import Logging

/// One node's cluster endpoint: gossip over UDP and peer links over TCP, on the same port number.
///
/// It connects the two: a broken link triggers a probe, a failed member loses its link, and a new member gets one.
/// Discovery is in `ClusterNode+Joining.swift`.
public actor ClusterNode {
  /// The identity, addresses, credentials and timeouts with which a node joins a cluster.
  public struct Configuration: Sendable {
    /// This node's name, which must be unique in the cluster.
    public var name: MemberName
    /// The cluster's name. Keys are derived from it, which keeps clusters apart.
    public var cluster: String
    /// The address to bind for both UDP and TCP; port 0 lets the system choose.
    public var listen: SocketAddress
    /// The address given to peers; `nil` uses `listen`, or this machine's address if `listen` is a wildcard.
    public var advertise: SocketAddress?
    /// The nodes to contact for joining. Host names are resolved on each attempt.
    public var seeds: [(host: String, port: UInt16)] = []
    /// The timing of gossip and failure detection.
    public var settings = GossipSettings.lan
    /// The cluster keys: at least one, of 32 bytes each. The first encrypts; all decrypt.
    public var keys: [[UInt8]]
    /// If set, peer links authenticate with certificates. UDP packets still use `keys`.
    public var certificates: LinkCertificates?
    /// How long `join` looks for peers before the node continues alone.
    public var joinTimeout = Duration.seconds(10)
    /// The API address advertised to peers; at most 255 bytes.
    public var api = ""
    /// The zone advertised to peers; at most 64 bytes.
    public var zone = ""
    /// The program version advertised to peers; at most 64 bytes.
    public var version = ""
    /// The protocol versions to offer. Narrow the range only to pin a cluster to an old version.
    public var protocols = SWIM.supportedProtocols
    /// The path of the peer snapshot (`PeerSnapshot`).
    public var memory: String
    var links = LinkLimits()
    /// How long a node may have no peer link before it releases the runners that peers could take over.
    public var isolationLimit = Duration.seconds(120)

    /// Creates a configuration with LAN timing and no seeds.
    public init(name: MemberName, cluster: String, listen: SocketAddress, keys: [[UInt8]], memory: String) {
      self.name = name
      self.cluster = cluster
      self.listen = listen
      self.keys = keys
      self.memory = memory
    }
  }

  /// A change in the cluster, delivered to `onEvent` on the loop.
  public enum Event: Sendable {
    /// A member is new, or its state or profile changed.
    case member(Member)
    /// The winning claim for a runner changed.
    case claim(RunnerClaim)
    /// The current connectivity faults with present peers; repeated periodically while they last.
    case faults([PathFault])
    /// This node must shut down, for the given reason.
    case mustStop(String)
  }

  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// The initial configuration. It does not reflect reloaded keys or certificates.
  public nonisolated let configuration: Configuration
  /// The name by which peers know this node.
  public nonisolated let name: MemberName
  let logger: Logger
  private let onEvent: @Sendable (Event) -> Void
  private let server: @Sendable ([UInt8]) async -> [UInt8]

  let records: RecordKeeper?
  private(set) var gossip: GossipNode?
  private(set) var links: PeerLinks?
  var hello: Hello?
  var keyring: Keyring
  /// Peers for which a link is being made, until they have one or are gone.
  private var connecting: Set<MemberName> = []
  /// Whether `close` has been called.
  public private(set) var isClosed = false
  /// Whether this node lost a name conflict and must not take part in the cluster.
  public private(set) var hasToStop = false
  private var refusalLog = LogThrottle()
  private var counterLog = LogThrottle()
  var faults = PathFaults()
  /// The last dial error of each peer.
  var dialFailures: [MemberName: String] = [:]
  /// Why this node has found none of its seeds or former peers.
  var failures = JoinFailures()
  /// Whether background discovery has started.
  var isSeeking = false
  /// Where each seed was when it was last looked up.
  var seedAddresses: [String: [MemberAddress]] = [:]
  var memory: PeerSnapshot
  var memoryState = MemoryState.written
  /// The background tasks, which `close` cancels and awaits.
  private var tasks: [UInt64: Task<Void, Never>] = [:]
  private var nextTask: UInt64 = 0

  /// Creates a node and reads its peer snapshot. Opens no sockets until `start`.
  /// - Parameters:
  ///   - records: persists the records; if `nil`, they are kept in memory only.
  ///   - server: executes a peer's distributed call (`ClusterSystem.carryOut`), which starts at the message's second
  ///     byte.
  ///   - onEvent: called on the loop for each event.
  /// - Throws: `Keyring.InvalidKey`.
  public init(
    _ configuration: Configuration, records: RecordKeeper? = nil, on loop: EventLoop, logger: Logger,
    server: @escaping @Sendable ([UInt8]) async -> [UInt8], onEvent: @escaping @Sendable (Event) -> Void
  ) throws(Keyring.InvalidKey) {
    self.configuration = configuration
    name = configuration.name
    self.records = records
    self.loop = loop
    self.logger = logger
    self.server = server
    self.onEvent = onEvent
    keyring = try Keyring(keys: configuration.keys, cluster: configuration.cluster)
    memory = PeerSnapshot(reading: configuration.memory)
  }

  // MARK: Start

  /// Binds the cluster port and starts serving gossip and peer links.
  /// - Throws: the error of bind(2) or listen(2).
  public func start() async throws(UVError) {
    var hello = Hello(
      name: name,
      profile: MemberProfile(
        address: MemberAddress("0.0.0.0:0"), api: configuration.api, zone: configuration.zone,
        version: configuration.version, protocols: configuration.protocols,
        startedAt: UInt64(max(0, MonotonicClock.wallMilliseconds))),
      instance: UInt64.random(in: 1 ... .max), standing: .joining)
    let links = PeerLinks(
      hello, keyring, configuration.certificates, on: loop, limits: configuration.links,
      server: { [weak self] channel, message in await self?.serve(channel, message) ?? [] },
      onEvent: { [weak self] event in self?.assumeIsolated { $0.handle(event) } })
    // Accepting a connection takes a loop iteration, so the hello has its real address before any peer sees it.
    let (bound, socket) = try bind(await links.connector)
    let address = MemberAddress(advertised(bound).description)
    hello.profile.address = address
    await links.connector.use(hello)
    memory.incarnation = Incarnation(memory.incarnation.rawValue + 1)
    await records?.attach(self)
    var swim = SWIM(
      name: name, profile: hello.profile, incarnation: memory.incarnation, settings: configuration.settings,
      maximumPacketBytes: 1400 - Keyring.overhead, records: records?.rules ?? RecordRules(),
      seed: UInt64.random(in: .min ... .max), now: GossipNode.now, date: GossipNode.date)
    swim.restore(await records?.records ?? [])
    let gossip = GossipNode(swim, keyring: keyring, on: loop) { [weak self] directive in
      self?.assumeIsolated { $0.handle(directive) }
    }
    self.hello = hello
    self.links = links
    self.gossip = gossip
    // Catch up on records that changed since the restore above.
    for record in await records?.records ?? [] { await gossip.perform { $0.record(record, at: $1) } }
    await gossip.start(socket)
    begin { await $0.watchLinks() }
    await remember()
    logger.info(
      "cluster port open",
      metadata: ["cluster": "\(configuration.cluster)", "listen": "\(bound)", "advertise": "\(address)"])
  }

  /// Where peers find this node. An advertised port 0 is the one that the system chose.
  private func advertised(_ bound: SocketAddress) -> SocketAddress {
    guard let advertise = configuration.advertise else { return bound.reachable(on: loop) }
    guard advertise.port == 0 else { return advertise }
    return (try? SocketAddress(host: advertise.host, port: bound.port)) ?? advertise
  }

  /// Binds TCP and UDP to the same port number, retrying if a system-chosen port is taken for UDP.
  private func bind(_ connector: LinkConnector) throws(UVError) -> (SocketAddress, UDPSocket) {
    var tries = configuration.listen.port == 0 ? 16 : 1
    while true {
      let bound = try connector.assumeIsolated { [configuration] connector in
        Result { () throws(UVError) in try connector.listen(on: configuration.listen) }
      }.get()
      do throws(UVError) {
        let socket = try UDPSocket.bind(to: bound, on: loop) { [weak self] datagram in
          self?.assumeIsolated { me in me.gossip?.assumeIsolated { $0.received(datagram) } }
        }
        return (bound, socket)
      } catch {
        connector.assumeIsolated { $0.stopListening() }
        tries -= 1
        if tries == 0 { throw error }
      }
    }
  }

  // MARK: What is known

  /// All known members, including this node, sorted by name.
  public var members: [Member] {
    get async { await gossip?.membership.members ?? [] }
  }
  /// Lifeguard's local health score; 0 is healthy.
  public var healthScore: Int {
    get async { await gossip?.membership.healthScore ?? 0 }
  }
  /// The UDP traffic counters; all zero before `start`.
  public var statistics: GossipNode.Statistics {
    get async { await gossip?.statistics ?? .init() }
  }
  /// Returns the local view of a member, or `nil` if it is unknown.
  public func member(_ name: MemberName) async -> Member? { await gossip?.member(name) }
  /// Returns the winning claim for a runner, which may be a removal.
  public func claim(of runner: String) async -> RunnerClaim? { await gossip?.claim(of: runner) }
  /// Peers with whom there is a link.
  public var linked: [MemberName] {
    get async { await links?.usable.map(\.name) ?? [] }
  }

  /// Publishes claims by gossip and pushes them to linked peers, waiting up to a second for acknowledgements.
  public func announce(_ claims: [RunnerClaim]) async {
    await gossip?.perform { swim, now in claims.flatMap { swim.claim($0, at: now) } }
    await tell(MembershipState(updates: [], claims: claims))
  }

  /// Pushes updates to all linked peers and waits up to a second for acknowledgements. Gossip reaches the rest.
  func tell(_ state: MembershipState) async {
    guard let links else { return }
    let message = [Mode.push] + state.encoded()
    let deadline = MonotonicClock.now + .seconds(1)
    let peers = await links.usable
    await withDiscardingTaskGroup { group in
      for link in peers { group.addTask { _ = try? await link.request(.pushPull, message, until: deadline) } }
    }
  }

  /// Tells peers whether this node is draining, and so accepts no runners.
  public func setDraining(_ isDraining: Bool) async {
    await gossip?.perform { swim, now in
      var profile = swim.me.profile
      profile.isDraining = isDraining
      return swim.update(profile, at: now)
    }
    await pushOwnState()
  }

  /// Replaces the keys for packets and new links. Closes links that were authenticated with a removed key.
  public func use(keys: [[UInt8]]) async throws(Keyring.InvalidKey) {
    keyring = try Keyring(keys: keys, cluster: configuration.cluster)
    await gossip?.use(keyring)
    await links?.use(keyring)
  }

  /// Replaces the certificates for new links. Closes links whose peer certificate is no longer trusted.
  public func use(_ certificates: LinkCertificates) async { await links?.use(certificates) }

  // MARK: Calls

  /// Sends an encoded distributed call to a peer, dialling it if necessary, and returns the response.
  /// - Parameter limit: the timeout, including the time to connect; `nil` waits as long as the link stays open.
  public func send(_ message: [UInt8], to peer: MemberName, within limit: Duration?) async throws(ClusterError)
    -> [UInt8]
  {
    let deadline = limit.map { MonotonicClock.now + $0 }
    let link = try await link(to: peer, until: deadline)
    return try await link.request(.invocation, message, until: deadline)
  }

  private func link(to peer: MemberName, until deadline: Duration?) async throws(ClusterError) -> PeerLink {
    guard let links else { throw .unreachable(peer, reason: "this node is not in a cluster") }
    let member = await gossip?.member(peer)
    if let member, !member.isPresent {
      throw .unreachable(peer, reason: "\(peer) has \(member.state == .left ? "left" : "failed")")
    }
    if let link = await links.link(to: peer) { return link }
    guard let member else { throw .unreachable(peer, reason: "\(peer) is not a member") }
    let result = await links.dial(member.profile.address, until: deadline)
    if Task.isCancelled { throw .cancelled }
    switch result {
    case .success(let link) where link.name == peer: return link
    case .success(let link): throw .unreachable(peer, reason: "\(member.profile.address) is \(link.name)")
    case .failure(let refusal): throw .unreachable(peer, reason: "\(refusal)")
    }
  }

  private func serve(_ channel: LinkChannel, _ message: [UInt8]) async -> [UInt8] {
    switch channel {
    case .invocation: await server(message)
    case .pushPull: await respond(message)
    }
  }

  // MARK: Events

  private func handle(_ event: PeerLinks.Event) {
    switch event {
    case .up(let link):
      logger.debug(
        "peer link", metadata: ["peer": "\(link.name)", "dialled": "\(link.isDialler)", "version": "\(link.version)"])
    case .down(let peer, let end):
      guard !isClosed else { return }
      if case .lost(let reason) = end {
        logger.info("a peer link broke", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
        tell { $0.linkLost(peer, at: $1) }
        connect(peer)
      } else {
        // Wait before redialling: the peer may have closed the link in favour of another node with this name.
        connect(peer, after: Self.pauseAfterGoodbye)
      }
    case .refused(let refusal, let address): refused(refusal, address)
    }
  }

  private func refused(_ refusal: LinkRefusal, _ address: String) {
    if case .sameName(let other) = refusal { resolveNameConflict(other) }
    guard let omitted = refusalLog.admit(at: MonotonicClock.now) else { return }
    logger.warning(
      "a connection was refused",
      metadata: ["peer": "\(address)", "reason": "\(refusal)", "others": "\(omitted)"])
  }

  /// Decides which of two live nodes with this name stops. Both see the same two hellos, so they agree.
  private func resolveNameConflict(_ other: Hello) {
    guard let hello, hello.yields(to: other), !hasToStop else { return }
    hasToStop = true
    onEvent(
      .mustStop(
        """
        another live node at \(other.profile.address) is named \(name) as well, and keeps the name; give this one, at \
        \(hello.profile.address), another name
        """))
  }

  /// Promotes this node's standing to `alone` or `member`; never demotes it.
  func promote(_ standing: Hello.Standing) async {
    guard let present = hello, standing < present.standing, !hasToStop else { return }
    hello!.standing = standing
    await links?.connector.use(hello!)
  }

  private func tell(_ body: sending (inout SWIM, Duration) -> [SWIM.Directive]) {
    gossip?.assumeIsolated { $0.perform(body) }
  }

  func tell(of faults: [PathFault]) { onEvent(.faults(faults)) }

  private func handle(_ directive: SWIM.Directive) {
    guard !isClosed else { return }
    switch directive {
    case .send: break
    case .changed(let member): changed(member)
    case .claimed(let claim): onEvent(.claim(claim))
    case .forgotten(let peer): forgotten(peer)
    case .counterRejected(let counter):
      guard let omitted = counterLog.admit(at: MonotonicClock.now) else { return }
      logger.warning(
        "an update was rejected: its counter is implausibly high",
        metadata: [
          "about": "\(counter.subject)", "counter": "\(counter.value)", "source": "\(counter.source)",
          "others": "\(omitted)",
        ])
    case .recorded(let record): records?.assumeIsolated { $0.learned(record) }
    case .probeByPeerLink(let number, let peer): begin { await $0.probe(peer, number) }
    case .pushPull(let address): begin { await $0.pushPull(with: address) }
    case .nameConflict(let member):
      guard member.name == name else { return }
      // Dial the other node, so that the handshake resolves the conflict.
      begin { _ = await $0.links?.dial(member.profile.address) }
    case .incompatible(let member):
      logger.warning(
        "a member speaks other versions of the protocol",
        metadata: ["member": "\(member.name)", "versions": "\(member.profile.protocols)"])
    }
  }

  private func changed(_ member: Member) {
    guard member.name != name else { return }
    logger.info(
      "member \(member.state)", metadata: ["member": "\(member.name)", "address": "\(member.profile.address)"])
    switch member.state {
    case .alive, .suspect:
      connect(member.name)
      if hello?.standing == .alone { begin { await $0.promote(.member) } }
    case .failed: links?.assumeIsolated { $0.drop(member.name, startedAt: member.profile.startedAt) }
    // Close gracefully: the member may still have to respond to calls in flight.
    case .left: links?.assumeIsolated { $0.retire(member.name) }
    }
    onEvent(.member(member))
    planMemory()
  }

  private func forgotten(_ peer: MemberName) {
    logger.notice("member forgotten", metadata: ["member": "\(peer)"])
    begin { node in
      // Emit a member event so that observers refresh their member lists.
      if let me = await node.member(node.name) { node.onEvent(.member(me)) }
    }
    planMemory()
  }

  private func probe(_ peer: MemberName, _ number: ProbeNumber) async {
    guard let link = await links?.link(to: peer), await link.ping() else { return }
    tell { $0.acknowledged(number, at: $1) }
  }

  // MARK: Links

  /// Dials a peer until it has a link or is gone. The node with the smaller name dials first; the other dials only if
  /// there is still no link after a delay.
  private func connect(_ peer: MemberName, after pause: Duration = .zero) {
    guard !isClosed, connecting.insert(peer).inserted else { return }
    begin { await $0.keepConnecting(peer, after: max(pause, .milliseconds($0.name < peer ? 0 : 500))) }
  }

  private static var pauseAfterGoodbye: Duration { .milliseconds(500) }

  private func keepConnecting(_ peer: MemberName, after first: Duration) async {
    var pause = first
    while true {
      if pause > .zero { try? await loop.sleep(for: pause) }
      guard let address = await addressToConnect(peer) else { break }
      if case .failure(let refusal)? = await links?.dial(address) { dialFailures[peer] = "\(address): \(refusal)" }
      pause = min(max(pause * 2, .milliseconds(100)), .seconds(5))
    }
  }

  /// Returns the address to dial, or removes the peer from `connecting` and returns `nil` if no link is needed.
  private func addressToConnect(_ peer: MemberName) async -> MemberAddress? {
    if !isClosed, let member = await gossip?.member(peer), member.isPresent, await links?.link(to: peer) == nil {
      return member.profile.address
    }
    // Remove it before returning, so that a link lost from now on starts a new dial loop.
    connecting.remove(peer)
    return nil
  }

  // MARK: Shutdown

  /// Announces a graceful leave, so that peers do not report this node as failed.
  public func leave() async {
    guard let gossip, !isClosed else { return }
    await gossip.perform { $0.leave(at: $1) }
    await pushOwnState()
  }

  private func pushOwnState() async {
    let updates = await gossip?.membership.state.updates.filter { $0.name == name } ?? []
    await tell(MembershipState(updates: updates, claims: []))
  }

  /// Closes all links and sockets, and cancels and awaits background tasks. Call `leave` first to leave gracefully.
  public func close() async {
    guard !isClosed else { return }
    isClosed = true
    for task in tasks.values { task.cancel() }
    await links?.close()
    await gossip?.close()
    for task in tasks.values { await task.value }
  }

  /// Runs something in the background; `close` cancels it and waits for its end.
  func begin(_ body: @escaping @Sendable (isolated ClusterNode) async -> Void) {
    guard !isClosed else { return }
    nextTask += 1
    let number = nextTask
    tasks[number] = Task(executorPreference: loop) { await self.carryOut(number, body) }
  }

  private func carryOut(_ number: UInt64, _ body: @Sendable (isolated ClusterNode) async -> Void) async {
    await body(self)
    tasks[number] = nil
  }
}

import EventLoop
import Gossip
import Logging

/// One node's cluster endpoint: gossip over UDP and peer links over TCP, on the same port number.
///
/// It connects the two: a broken link triggers a probe, a failed member loses its link, and a new member gets one.
public actor ClusterNode {
  /// A change in the cluster, delivered to `onEvent` on the loop.
  public enum Event: Sendable {
    /// A member is new, or its state or profile changed.
    case member(Member)
    /// The winning claim for a runner changed.
    case claim(RunnerClaim)
    /// The current connectivity faults with alive or suspected peers; repeated periodically while they last.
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
  private let executeCall: @Sendable ([UInt8]) async -> [UInt8]

  let records: RecordKeeper?
  private let tasks: ClusterTasks
  private var closing: Task<Void, Never>?
  /// The peers that are restarting in place, each with the `startedAt` of its former run.
  package internal(set) var restarting: [MemberName: UInt64] = [:]
  /// When each peer's latest restart in place ended.
  var restartEndTimes: [MemberName: ContinuousClock.Instant] = [:]
  let restartEnds: Waiters
  /// The peer snapshot as the previous run of this node left it on disk.
  private let previousRun: PeerSnapshot
  private var keyring: Keyring
  private var refusalLogThrottle = LogThrottle()
  private var counterLogThrottle = LogThrottle()

  // The parts, which `start` creates.
  private(set) var gossip: GossipNode?
  private(set) var links: PeerLinks?
  private(set) var identity: NodeIdentity?
  private(set) var pushPull: PushPull?
  private(set) var monitor: LinkMonitor?
  private var snapshots: SnapshotWriter?
  private var discovery: Discovery?
  package private(set) var membershipKeeper: MembershipKeeper?
  private(set) var lifelines: Lifelines?
  package private(set) var majorityKeeper: MajorityKeeper?

  /// Creates a node and reads its peer snapshot. Opens no sockets until `start`.
  /// - Parameters:
  ///   - records: persists the records; if `nil`, they are kept in memory only.
  ///   - server: executes a peer's call (`ClusterSystem.carryOut`). The message's first byte is its
  ///     `LinkChannel`; the encoded call follows.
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
    self.executeCall = server
    self.onEvent = onEvent
    keyring = try Keyring(keys: configuration.keys, cluster: configuration.cluster)
    tasks = ClusterTasks(on: loop)
    restartEnds = Waiters(on: loop)
    previousRun = PeerSnapshot(reading: configuration.snapshotPath) { reason in
      logger.warning(
        "cannot read all saved addresses of peers; this node may need a seed to find them",
        metadata: ["path": "\(configuration.snapshotPath)", "reason": "\(reason)"])
    }
  }

  // MARK: Start

  /// The size limit of an encrypted gossip packet; with IP and UDP headers it fits Ethernet's MTU of 1500 bytes.
  private static let maximumDatagramBytes = 1400

  /// Binds the cluster port and starts serving gossip and peer links.
  /// - Throws: the error of bind(2) or listen(2).
  public func start() async throws(UVError) {
    let protocols = (await records?.records ?? []).reduce(configuration.protocols) { $1.narrowing($0) }
    // The address is a placeholder until the port is bound.
    var hello = Hello(
      name: name,
      profile: MemberProfile(
        address: MemberAddress("0.0.0.0:0"), api: configuration.api, zone: configuration.zone,
        version: configuration.version, protocols: protocols, startedAt: GossipNode.date),
      instance: UInt64.random(in: 1 ... .max), standing: .joining)
    let links = PeerLinks(
      hello, keyring, configuration.certificates, on: loop, limits: configuration.links,
      server: { [weak self] channel, message in await self?.serve(channel, message) ?? [] },
      onEvent: eventHandler { $0.handle($1) })
    // `bind` starts listening while the hello still has the placeholder address. No peer sees that: a connection is
    // accepted only in a later loop iteration, and by then the lines below have set the real address.
    let (bound, socket) = try bind(await links.connector)
    let address = MemberAddress(advertised(bound).description)
    hello.profile.address = address
    await links.connector.use(hello)
    var snapshot = previousRun
    snapshot.incarnation = Incarnation(snapshot.incarnation.rawValue + 1)
    await records?.attach(self)
    var swim = SWIM(
      name: name, profile: hello.profile, incarnation: snapshot.incarnation, settings: configuration.settings,
      maximumPacketBytes: Self.maximumDatagramBytes - Keyring.overhead, records: records?.rules ?? RecordRules(),
      seed: UInt64.random(in: .min ... .max), now: GossipNode.now, date: GossipNode.date)
    swim.restore(await records?.confirmedRecords ?? [])
    let gossip = GossipNode(swim, keyring: keyring, on: loop, onDirective: eventHandler { $0.handle($1) })
    let context = ClusterContext(
      configuration: configuration, loop: loop, logger: logger, tasks: tasks, gossip: gossip, links: links)
    makeParts(context, hello, snapshot)
    // `records` may have changed while this function was suspended after `swim.restore`, so pass them to gossip again.
    for record in await records?.confirmedRecords ?? [] { await gossip.perform { $0.record(record, at: $1) } }
    await gossip.start(socket)
    tasks.start(on: self) { await $0.watchLinks() }
    await snapshots?.write()
    logger.info(
      "cluster port open",
      metadata: ["cluster": "\(configuration.cluster)", "listen": "\(bound)", "advertise": "\(address)"])
  }

  private func makeParts(_ context: ClusterContext, _ hello: Hello, _ snapshot: PeerSnapshot) {
    let identity = NodeIdentity(context, hello)
    let pushPull = PushPull(context, identity)
    let snapshots = SnapshotWriter(context, pushPull, snapshot)
    (gossip, links) = (context.gossip, context.links)
    (self.identity, self.pushPull, self.snapshots) = (identity, pushPull, snapshots)
    discovery = Discovery(context, identity, pushPull, snapshots)
    monitor = LinkMonitor(context)
    membershipKeeper = MembershipKeeper(context, snapshots)
    lifelines = Lifelines(context, onExit: eventHandler { $0.peerExited($1) })
    guard configuration.settings.keepsVoters, let records else { return }
    majorityKeeper = MajorityKeeper(context, run: hello.profile.startedAt, pushPull, records)
  }

  /// Joins the cluster by a push-pull with a seed or a former peer. Returns on success, after `joinTimeout` or on
  /// cancellation; discovery then continues in the background.
  /// - Returns: whether a peer was found.
  @discardableResult
  public func join() async -> Bool { await discovery?.join() ?? false }

  /// Returns the address to advertise, replacing port 0 with the bound port.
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

  // MARK: Queries

  /// Whether `close` has been called.
  public var isClosed: Bool { tasks.isClosed }
  /// Whether this node lost a name conflict and must not take part in the cluster.
  public var hasToStop: Bool { identity?.assumeIsolated { $0.hasToStop } ?? false }
  /// Why this node has reached none of its seeds or former peers; `nil` if it has a peer or nobody to contact.
  public var joinFailure: String? {
    get async { await discovery?.joinFailure }
  }
  /// Why a joining node must not become ready: a live peer runs a release that is too old, or this node is alone beside
  /// one that shares no protocol version with it.
  package var versionConflict: String? {
    get async { await discovery?.versionConflict }
  }
  /// All known members, including this node, sorted by name.
  public var members: [Member] {
    get async { await gossip?.members ?? [] }
  }
  /// This node's estimate of its own slowness, the local health score of SWIM's Lifeguard extension; 0 is healthy.
  public var healthScore: Int {
    get async { await gossip?.membership.healthScore ?? 0 }
  }
  /// The UDP traffic counters; all zero before `start`.
  public var statistics: GossipNode.Statistics {
    get async { await gossip?.statistics ?? .init() }
  }
  /// Returns the local view of a member, or `nil` if it is unknown.
  public func member(_ name: MemberName) async -> Member? { await gossip?.member(name) }
  /// Whether this node's data directory has never known a peer.
  package nonisolated var isNew: Bool { previousRun.peers.isEmpty }
  /// See `SWIM.predecessor`.
  package var predecessor: Member? {
    get async { await gossip?.membership.predecessor }
  }
  /// Returns the winning claim for a runner, which may be a removal.
  public func claim(of runner: String) async -> RunnerClaim? { await gossip?.claim(of: runner) }
  /// The peers that have a usable link.
  public var linked: [MemberName] {
    get async { await links?.usable.map(\.name) ?? [] }
  }

  /// Publishes claims by gossip and pushes them to linked peers, waiting up to a second for acknowledgements.
  public func announce(_ claims: [RunnerClaim]) async {
    await gossip?.perform { swim, now in claims.flatMap { swim.claim($0, at: now) } }
    await pushPull?.push(MembershipState(claims: claims))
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

  /// Replaces all links without failing a call, so that none depends on a certificate that has been renewed.
  package func replaceLinks() async { await links?.redial() }

  // MARK: Calls

  /// Sends an encoded call to a peer, dialling it if necessary, and returns the response.
  /// - Parameter limit: the timeout, including the time to connect; `nil` waits as long as the link stays open.
  public func send(_ message: [UInt8], to peer: MemberName, within limit: Duration?) async throws(ClusterError)
    -> [UInt8]
  {
    if !restarting.isEmpty { try await awaitRestart(of: peer, atMost: limit) }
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
    case .invocation: await executeCall(message)
    case .pushPull: await pushPull?.respond(message) ?? []
    case .majority: await majorityKeeper?.respond(message) ?? []
    }
  }

  // MARK: Events

  private func handle(_ event: PeerLinks.Event) {
    switch event {
    case .up(let link):
      logger.debug(
        "peer link", metadata: ["peer": "\(link.name)", "dialled": "\(link.isDialler)", "version": "\(link.version)"])
      if link.isDialler { tasks.start(on: pushPull) { await $0.runIfRestarted(link) } }
      lifelines?.assumeIsolated {
        $0.forgetExit(at: link.peer.profile.address)
        $0.connect(link.name)
      }
      majorityKeeper?.assumeIsolated { $0.noteLink(to: link.peer) }
    case .lifeline(let stream, let peer):
      if let lifelines { lifelines.assumeIsolated { $0.add(stream, to: peer) } } else { stream.reset() }
    case .down(let peer, let end):
      guard !isClosed else { return }
      // A member that has left may be in the middle of another handshake when it exits.
      let state = gossip?.assumeIsolated { $0.member(peer)?.state }
      if case .lost(let reason, let timedOut) = end, state != .left {
        logger.info("a peer link broke", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
        // A timeout alone may be a fault of this path, and a short stall of the peer would then look like its crash.
        if !timedOut || state == .suspect { perform { $0.linkLost(peer, at: $1) } }
        monitor?.assumeIsolated { $0.connect(peer) }
      } else {
        // The link was closed deliberately. Wait before redialling: the peer may have closed it because it is linked to
        // another node that has the same name as this one.
        monitor?.assumeIsolated { $0.connect(peer, after: .milliseconds(500)) }
      }
    case .refused(let refusal, let address): linkRefused(refusal, at: address)
    }
  }

  private func linkRefused(_ refusal: LinkRefusal, at address: String) {
    if case .sameName(let other) = refusal, let reason = identity?.assumeIsolated({ $0.resolveConflict(with: other) }) {
      onEvent(.mustStop(reason))
    }
    // The log field `suppressed` counts the warnings suppressed since the last one.
    guard let omitted = refusalLogThrottle.admit() else { return }
    logger.warning(
      "a connection was refused",
      metadata: ["peer": "\(address)", "reason": "\(refusal)", "suppressed": "\(omitted)"])
  }

  /// Runs `body` on the SWIM state with the current time, and executes the directives that it returns.
  private func perform(_ body: sending (inout SWIM, Duration) -> [SWIM.Directive]) {
    gossip?.assumeIsolated { $0.perform(body) }
  }

  private func handle(_ directive: SWIM.Directive) {
    guard !isClosed else { return }
    switch directive {
    case .send: break
    case .changed(let member): memberChanged(member)
    case .claimed(let claim):
      membershipKeeper?.changes.signal()
      onEvent(.claim(claim))
    case .forgotten(let peer): memberForgotten(peer)
    case .counterRejected(let counter):
      guard let omitted = counterLogThrottle.admit() else { return }
      logger.warning(
        "an update was rejected: its counter is implausibly high",
        metadata: [
          "about": "\(counter.subject)", "counter": "\(counter.value)", "source": "\(counter.source)",
          "suppressed": "\(omitted)",
        ])
    case .recorded(let record):
      records?.assumeIsolated { $0.learned(record) }
      if record.kind == .voter { majorityKeeper?.assumeIsolated { $0.scheduleReview() } }
      if record.narrowing(configuration.protocols) != configuration.protocols {
        tasks.start(on: self) { await $0.applyProtocolFloor(record) }
      }
    case .probeByPeerLink(let number, let peer): tasks.start(on: self) { await $0.probe(peer, number) }
    case .pushPull(let address): tasks.start(on: pushPull) { await $0.run(with: address) }
    case .nameConflict(let member):
      guard member.name == name else { return }
      // Dial the other node, so that the handshake resolves the conflict.
      tasks.start(on: self) { _ = await $0.links?.dial(member.profile.address) }
    case .incompatible(let member):
      logger.warning(
        "a member uses an incompatible protocol version",
        metadata: ["member": "\(member.name)", "versions": "\(member.profile.protocols)"])
    }
  }

  private func memberChanged(_ member: Member) {
    guard member.name != name else { return }
    logger.info(
      "member \(member.state)", metadata: ["member": "\(member.name)", "address": "\(member.profile.address)"])
    switch member.state {
    case .alive, .suspect:
      monitor?.assumeIsolated { $0.connect(member.name) }
      if identity?.assumeIsolated({ $0.hello.standing }) == .alone {
        tasks.start(on: identity) { await $0.promote(to: .member) }
      }
    case .failed: links?.assumeIsolated { $0.drop(member.name, startedAt: member.profile.startedAt) }
    // Close gracefully: the member may still have to respond to calls in flight.
    case .left: links?.assumeIsolated { $0.retire(member.name) }
    }
    majorityKeeper?.assumeIsolated { $0.memberChanged(member) }
    onEvent(.member(member))
    membershipKeeper?.changes.signal()
    snapshots?.assumeIsolated { $0.schedule() }
  }

  private func peerExited(_ peer: Hello) {
    majorityKeeper?.assumeIsolated { $0.noteExit(of: peer) }
    perform { $0.noteExit(of: peer.name, run: peer.profile.startedAt, at: $1) }
  }

  private func memberForgotten(_ peer: MemberName) {
    logger.notice("member forgotten", metadata: ["member": "\(peer)"])
    majorityKeeper?.assumeIsolated { $0.scheduleReview() }
    membershipKeeper?.changes.signal()
    tasks.start(on: self) { node in
      // Emit a member event so that observers refresh their member lists.
      if let me = await node.member(node.name) { node.onEvent(.member(me)) }
    }
    tasks.start(on: snapshots) { await $0.dropForgotten() }
  }

  /// Pings a peer over its link, and counts a pong as the acknowledgement of the SWIM probe `number`.
  private func probe(_ peer: MemberName, _ number: ProbeNumber) async {
    guard let link = await links?.link(to: peer), await link.ping() else { return }
    perform { $0.acknowledged(number, at: $1) }
  }

  // MARK: Connectivity

  /// The polling interval. A fault is an absence of traffic, so no event signals it.
  private static let linkCheckInterval = Duration.seconds(5)

  /// Checks certificate expiry, connectivity and unnoticed restarts periodically until the node closes.
  private func watchLinks() async {
    while (try? await loop.sleep(for: Self.linkCheckInterval)) != nil, !isClosed {
      // Poll for expiry instead of setting a timer, because the wall clock may be adjusted.
      await links?.endExpired(at: Int64(GossipNode.date / 1000))
      if let faults = await monitor?.check() { onEvent(.faults(faults)) }
      await publishIsolation()
      for link in await links?.usable ?? [] where link.isDialler {
        guard await pushPull?.restartedAddress(of: link) != nil else { continue }
        tasks.start(on: pushPull) { await $0.runIfRestarted(link) }
      }
    }
  }

  /// The current connectivity faults between this node and its peers.
  public var pathFaults: [PathFault] { monitor?.assumeIsolated { $0.faults.current } ?? [] }

  /// How long this node has had no link to any present peer; `nil` if it has a link or there are no peers.
  public var isolation: Duration? {
    monitor?.assumeIsolated { $0.faults.isolatedSince.map { MonotonicClock.now - $0 } }
  }

  // MARK: Shutdown

  /// Announces a graceful leave, so that peers do not report this node as failed.
  public func leave() async {
    guard let gossip, !isClosed else { return }
    await majorityKeeper?.leave()
    await gossip.perform { $0.leave(at: $1) }
    await pushOwnState()
  }

  /// Leaves, and makes the peers forget this node.
  package func leaveForGood() async {
    guard let gossip, !isClosed else { return }
    await majorityKeeper?.leaveForGood()
    await gossip.perform { $0.leave(at: $1) }
    let swim = await gossip.membership
    guard let (subject, body) = swim.makeForgetRecord(name) else { return }
    let version = max(GossipNode.date, (swim.records[subject]?.version ?? 0) + 1)
    let record = Record(kind: subject.kind, name: subject.name, version: version, author: name, body: body)
    // One message, because a peer retires the link as soon as it learns of the departure.
    await pushPull?.push(MembershipState(updates: swim.state.updates.filter { $0.name == name }, records: [record]))
  }

  /// Leaves the cluster and makes the node shut down, because it cannot be a member.
  package func resign(because reason: String) async {
    await leave()
    onEvent(.mustStop(reason))
  }

  private func pushOwnState() async {
    let updates = await gossip?.membership.state.updates.filter { $0.name == name } ?? []
    await pushPull?.push(MembershipState(updates: updates))
  }

  /// Closes all links and sockets, and cancels and awaits background tasks. Call `leave` first to leave gracefully.
  /// A second call waits for the first.
  public func close() async {
    tasks.close()
    let closing = self.closing ?? Task(executorPreference: loop) { await self.closeParts() }
    self.closing = closing
    await closing.value
  }

  private func closeParts() async {
    await links?.close()
    await lifelines?.close()
    await gossip?.close()
    await tasks.wait()
  }
}

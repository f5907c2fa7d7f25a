import EventLoop
import ExactText
import Glibc

/// The direction in which UDP packets are lost between this member and a peer that is known to be alive.
public enum PacketLoss: Hashable, Sendable {
  /// No packets arrive from the peer; whether it receives any is unknown.
  case incoming
  /// The peer's packets arrive, but probes sent to it get no response.
  case outgoing
}

/// The I/O shell around `SWIM`: it owns the UDP socket, the timer and the keyring.
///
/// It feeds packets and timer events to the state machine and sends the resulting packets. All other directives go to
/// `onDirective`.
public actor GossipNode {
  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  /// Cumulative UDP traffic counters. Byte counts include the encryption overhead.
  public struct Statistics: Hashable, Sendable {
    /// Packets passed to the socket, including `failedSends`.
    public var sentPackets = 0
    /// The total size of `sentPackets`.
    public var sentBytes = 0
    /// Datagrams received, including those that were then dropped.
    public var receivedPackets = 0
    /// The total size of `receivedPackets`.
    public var receivedBytes = 0
    /// Packets dropped because none of this cluster's keys authenticates them.
    public var foreignPackets = 0
    /// Packets dropped as replays.
    public var repeatedPackets = 0
    /// Authentic packets that are malformed or have an unknown version.
    public var malformedPackets = 0
    /// Packets that the kernel refused to send.
    public var failedSends = 0

    /// Creates counters that are all zero.
    public init() {}
  }

  /// The traffic since this node started.
  public private(set) var statistics = Statistics()
  private var swim: SWIM
  private var sortedMembers: (revision: UInt64?, all: [Member]) = (nil, [])
  private var keyring: Keyring
  private var replays = ReplayFilter()
  private var socket: UDPSocket?
  private let timer: Timer
  /// Members by advertised address. A packet from any other address may be a genuine one that an attacker captured and
  /// sent again with a forged source address, so `receive` limits the response to it.
  private var namesByAddress: [MemberAddress: MemberName] = [:]
  /// When a packet last arrived from each member's advertised address.
  private var lastReceived: [MemberName: Duration] = [:]
  /// A cache of parsed peer addresses, mapped to this socket's address family.
  private var addresses: [MemberAddress: SocketAddress] = [:]
  private let onDirective: @Sendable (SWIM.Directive) -> Void
  private static let origin = SuspendingClock().now

  /// The monotonic time that drives `SWIM`, measured from a process-wide origin.
  public static var now: Duration { origin.duration(to: SuspendingClock().now) }

  /// Creates a node that stays idle until `start`. Must be called on the loop.
  /// - Parameters:
  ///   - swim: the state machine, created with `GossipNode.now` as its time.
  ///   - keyring: encrypts and authenticates packets.
  ///   - onDirective: called on the loop for every directive except `send`.
  public init(
    _ swim: SWIM, keyring: Keyring, on loop: EventLoop, onDirective: @escaping @Sendable (SWIM.Directive) -> Void
  ) {
    self.swim = swim
    self.keyring = keyring
    self.loop = loop
    self.onDirective = onDirective
    timer = Timer(on: loop)
  }

  /// The date by the machine's clock, in milliseconds since 1970.
  public static var date: UInt64 {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return UInt64(clamping: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000)
  }

  /// Starts probing and gossiping.
  /// - Parameter socket: bound to the address in the member's profile. The node takes ownership of it.
  public func start(_ socket: UDPSocket) {
    self.socket = socket
    armTimer()
  }

  /// Replaces the keys for all subsequent packets.
  public func use(_ keyring: Keyring) { self.keyring = keyring }

  /// A snapshot of the protocol state.
  public var membership: SWIM { swim }
  /// All known members, sorted by name. Several periodic tasks ask, so the list is sorted once for each change.
  package var members: [Member] {
    if sortedMembers.revision != swim.membersRevision { sortedMembers = (swim.membersRevision, swim.members) }
    return sortedMembers.all
  }

  /// Returns the records of one kind that are named after known members, without tombstones.
  package func memberRecords(of kind: RecordKind) -> [MemberName: Record] {
    let records = swim.records
    guard records.liveCount(of: kind) > 0 else { return [:] }
    var found: [MemberName: Record] = [:]
    for name in members.lazy.map(\.name) {
      let record = records[Record.Subject(kind: kind, name: ExactText(name.rawValue))]
      if record?.isRemoved == false { found[name] = record }
    }
    return found
  }

  /// Returns the local view of a member, or `nil` if it is unknown.
  public func member(_ name: MemberName) -> Member? { swim[name] }
  /// Returns the winning claim for a runner, which may be a removal.
  public func claim(of runner: String) -> RunnerClaim? { swim.claim(of: runner) }

  /// Returns the direction in which packets to or from a live peer are lost, or `nil` if no loss is detected.
  public func packetLoss(with name: MemberName) -> PacketLoss? {
    guard let since = swim.unansweredSince(name) else { return nil }
    return lastReceived[name].map { $0 > since } ?? false ? .outgoing : .incoming
  }

  /// Calls `body` with the state machine and the current time, then executes the directives that it returns.
  public func perform(_ body: (inout SWIM, Duration) -> [SWIM.Directive]) {
    execute(body(&swim, Self.now))
    armTimer()
  }

  /// Closes the socket and the timer without notifying peers.
  public func close() {
    socket?.close()
    socket = nil
    timer.close()
  }

  // MARK: Time

  private func armTimer() {
    guard socket != nil else { return }
    timer.schedule(after: max(.zero, swim.nextDeadline - Self.now)) { self.assumeIsolated { $0.timerFired() } }
  }

  /// Reads pending datagrams before handling timeouts: after a pause, responses may be waiting in the socket.
  private func timerFired() {
    swim.set(date: Self.date, at: Self.now)
    socket?.receivePending()
    perform { $0.advance(to: $1) }
  }

  // MARK: Receiving

  /// Decrypts and handles a datagram. Counts and drops foreign, replayed and malformed ones.
  public func received(_ datagram: Datagram) {
    statistics.receivedPackets += 1
    statistics.receivedBytes += datagram.bytes.count
    guard let bytes = keyring.open(Array(datagram.bytes)) else {
      statistics.foreignPackets += 1
      return
    }
    guard replays.admit(Keyring.nonce(of: datagram.bytes)) else {
      statistics.repeatedPackets += 1
      return
    }
    do {
      receive(try Packet(decoding: bytes), from: MemberAddress(datagram.sender.unmapped.description))
    } catch {
      statistics.malformedPackets += 1
    }
  }

  private func receive(_ packet: Packet, from sender: MemberAddress) {
    if let name = namesByAddress[sender], let member = swim[name], member.profile.address == sender {
      if member.isPresent { lastReceived[name] = Self.now }
      return perform { $0.receive(packet, from: sender, at: $1) }
    }
    // The source address may be spoofed. To prevent amplification, ignore requests for indirect probes and strip
    // piggybacked data from the response.
    var packet = packet
    switch packet.message {
    case .pingRequest, .crashPingRequest: packet.message = nil
    case .ping, .acknowledge, .negative, nil: break
    }
    var directives = swim.receive(packet, from: sender, at: Self.now)
    for case (let index, .send(let answer, to: sender)) in directives.enumerated() {
      directives[index] = .send(Packet(answer.message), to: sender)
    }
    execute(directives)
    armTimer()
  }

  // MARK: Directives

  private func execute(_ directives: [SWIM.Directive]) {
    for directive in directives {
      if case .changed(let member) = directive {
        namesByAddress[member.profile.address] = member.name
        if !member.isPresent { lastReceived[member.name] = nil }
      }
      if case .send(let packet, let address) = directive { send(packet, to: address) } else { onDirective(directive) }
    }
  }

  private func send(_ packet: Packet, to address: MemberAddress) {
    guard let socket, let target = socketAddress(address) else { return }
    let bytes = keyring.seal(packet.encoded())
    statistics.sentPackets += 1
    statistics.sentBytes += bytes.count
    // The network may lose any packet; one that the system refuses (no route, a full buffer) is lost as well.
    do { try socket.send(bytes, to: target) } catch { statistics.failedSends += 1 }
  }

  private func socketAddress(_ address: MemberAddress) -> SocketAddress? {
    if let known = addresses[address] { return known }
    guard let parsed = try? SocketAddress(parsing: address.rawValue) else { return nil }
    // Bound the cache, since ping requests can name arbitrary addresses. No cluster comes near this limit.
    if addresses.count > 65_536 { addresses = [:] }
    let usable = socket?.localAddress.map { parsed.mapped(for: $0) } ?? parsed
    addresses[address] = usable
    return usable
  }
}

/// The updates, claims and records that this member still has to gossip. They are piggybacked on packets, least
/// transmitted first and then newest first (SWIM, §4.1). `AntiEntropy` recovers those that get lost.
struct Dissemination: Sendable {
  private let maximumPacketBytes: Int
  private var updates = BroadcastQueue<MemberUpdate>()
  private var claims = BroadcastQueue<RunnerClaim>()
  private var records = BroadcastQueue<Record>()

  /// - Parameter maximumPacketBytes: the size limit of a packet before encryption, so that its datagram fits the MTU.
  init(maximumPacketBytes: Int) { self.maximumPacketBytes = maximumPacketBytes }

  var isEmpty: Bool { updates.isEmpty && claims.isEmpty && records.isEmpty }

  /// Enqueues an item, replacing any pending item about the same subject.
  mutating func add(_ item: MemberUpdate) { updates.add(item) }
  mutating func add(_ item: RunnerClaim) { claims.add(item) }
  mutating func add(_ item: Record) {
    if item.largeID == nil { records.add(item) } else { records.remove(item.subject) }
  }
  mutating func remove(_ member: MemberName) { updates.remove(member) }
  mutating func dropUpdates() { updates = BroadcastQueue() }

  /// Fills packets with pending items.
  /// - Parameters:
  ///   - count: how many packets it may fill.
  ///   - bytes: how many bytes of the first packet are in use already.
  ///   - copies: to how many members the packets go.
  ///   - limit: how many times each item is sent before it is dropped.
  mutating func packets(atMost count: Int, usedBytes bytes: Int = 0, copies: Int = 1, limit: Int) -> [Packet] {
    guard !isEmpty else { return [] }
    var free = [Int](repeating: maximumPacketBytes - Packet.headerBytes, count: count)
    free[0] -= bytes
    let updates = updates.take(into: &free, limit: limit, copies: copies)
    let claims = claims.take(into: &free, limit: limit, copies: copies)
    let records = records.take(into: &free, limit: limit, copies: copies)
    return (0..<count).map { Packet(updates: updates[$0], claims: claims[$0], records: records[$0]) }.filter {
      !$0.updates.isEmpty || !$0.claims.isEmpty || !$0.records.isEmpty
    }
  }

  /// Builds a packet for a message and piggybacks as many pending items as fit.
  /// - Parameters:
  ///   - first: an update that the packet must carry, ahead of all others.
  ///   - limit: how many times each item is sent before it is dropped.
  mutating func packet(_ message: Message, first: MemberUpdate? = nil, digest: UInt64? = nil, limit: Int) -> Packet {
    let bytes = message.encodedSize + (first?.encodedSize ?? 0) + (digest == nil ? 0 : Packet.digestBytes)
    var packet = packets(atMost: 1, usedBytes: bytes, limit: limit).first ?? Packet()
    packet.message = message
    packet.digest = digest
    if let first { packet.updates = [first] + packet.updates.filter { $0.name != first.name } }
    return packet
  }
}

import HeapModule

/// A gossip queue with at most one item per subject, ordered least transmitted first and then newest first (SWIM,
/// §4.1).
struct BroadcastQueue<Item: GossipItem>: Sendable {
  private struct Entry {
    let item: Item
    var transmissions: Int
    /// The order of insertion; higher is newer.
    let sequence: Int
  }

  /// A heap element. It is stale if its entry has since been replaced or sent.
  private struct Rank: Comparable {
    let transmissions: Int
    let sequence: Int
    let subject: Item.Subject
    static func < (a: Rank, b: Rank) -> Bool { (a.transmissions, b.sequence) < (b.transmissions, a.sequence) }
    static func == (a: Rank, b: Rank) -> Bool { (a.transmissions, a.sequence) == (b.transmissions, b.sequence) }
  }

  private var entries: [Item.Subject: Entry] = [:]
  private var order = Heap<Rank>()
  private var nextSequence = 0

  var isEmpty: Bool { entries.isEmpty }
  var count: Int { entries.count }

  /// Enqueues an item, replacing any pending item about the same subject.
  mutating func add(_ item: Item) {
    entries[item.subject] = Entry(item: item, transmissions: 0, sequence: nextSequence)
    order.insert(Rank(transmissions: 0, sequence: nextSequence, subject: item.subject))
    nextSequence += 1
    // Stale elements are dropped only when popped, which may never happen, so rebuild a heap that has too many.
    if order.count > 2 * entries.count + 64 {
      order = Heap(
        entries.values.map { Rank(transmissions: $0.transmissions, sequence: $0.sequence, subject: $0.item.subject) })
    }
  }

  mutating func remove(_ subject: Item.Subject) { entries[subject] = nil }

  /// Distributes items over packets, each at most once, and drops those that have been sent `limit` times.
  /// - Parameters:
  ///   - capacities: the free bytes in each packet; reduced by the items taken.
  ///   - copies: the number of members that will receive these packets; each counts as one transmission.
  mutating func take(into capacities: inout [Int], limit: Int, copies: Int = 1) -> [[Item]] {
    var packets = [[Item]](repeating: [], count: capacities.count)
    var packet = 0
    var taken: [Rank] = []
    var tooLarge: [Rank] = []
    // Give up after four items that do not fit into the last packet, instead of searching a queue of thousands.
    while packet < capacities.count, tooLarge.count < 4, let rank = order.popMin() {
      guard let entry = entries[rank.subject], entry.sequence == rank.sequence,
        entry.transmissions == rank.transmissions
      else { continue }
      let size = entry.item.encodedSize
      while packet < capacities.count - 1 && size > capacities[packet] { packet += 1 }
      guard size <= capacities[packet] else {
        tooLarge.append(rank)
        continue
      }
      capacities[packet] -= size
      packets[packet].append(entry.item)
      taken.append(rank)
      if capacities[packet] < Item.smallestSize { packet += 1 }
    }
    for rank in tooLarge { order.insert(rank) }
    for rank in taken {
      let transmissions = rank.transmissions + copies
      if transmissions >= limit {
        entries[rank.subject] = nil
      } else {
        entries[rank.subject]!.transmissions = transmissions
        order.insert(Rank(transmissions: transmissions, sequence: rank.sequence, subject: rank.subject))
      }
    }
    return packets
  }
}

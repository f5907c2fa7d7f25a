/// A member update, claim or record: what packets and push-pulls carry.
protocol GossipItem: Sendable {
  associatedtype Subject: Hashable & Comparable & Sendable
  /// The deduplication key: a later item replaces a pending one with the same subject.
  var subject: Subject { get }
  /// The item's size in a packet, in bytes.
  var encodedSize: Int { get }
  /// The lower bound of `encodedSize`.
  static var smallestSize: Int { get }

  func encode(into writer: inout ByteWriter)
  init(from reader: inout ByteReader) throws(MalformedPacket)
}

extension ByteWriter {
  /// Appends the number of items as a `Count`, then the items.
  mutating func add<Count: FixedWidthInteger>(_ items: [some GossipItem], count: Count.Type) {
    add(Count(items.count))
    for item in items { item.encode(into: &self) }
  }
}

extension ByteReader {
  /// Reads the output of `ByteWriter.add(_:count:)`. The count is untrusted, so no capacity is reserved for it.
  mutating func items<Item: GossipItem, Count: FixedWidthInteger>(count: Count.Type) throws(MalformedPacket) -> [Item] {
    var items: [Item] = []
    for _ in 0..<Int(try integer() as Count) { items.append(try Item(from: &self)) }
    return items
  }
}

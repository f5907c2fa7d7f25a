/// Splits a byte stream into frames. Copies only frames that span several reads.
struct FrameBuffer {
  /// The beginning of a frame, its length included, that has not arrived completely.
  private var partial: [UInt8] = []

  private static let lengthBytes = 4

  /// - Parameter onFrame: called with each complete frame; the buffer is valid only during the call.
  /// - Throws: the error of `onFrame`, or a `LinkFault` for an invalid length, after which the stream is unreadable.
  mutating func feed(
    _ bytes: UnsafeRawBufferPointer, _ onFrame: (UnsafeRawBufferPointer) throws(LinkFault) -> Void
  ) throws(LinkFault) {
    var rest = bytes[...]
    while !partial.isEmpty && !rest.isEmpty {
      fill(from: &rest, upTo: Self.lengthBytes)
      guard partial.count >= Self.lengthBytes else { return }
      let end = Self.lengthBytes + (try Self.length(partial.withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) }))
      fill(from: &rest, upTo: end)
      guard partial.count == end else { return }
      try partial.withUnsafeBufferPointer { (bytes) throws(LinkFault) in
        try onFrame(UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: bytes[Self.lengthBytes...])))
      }
      partial.removeAll(keepingCapacity: true)
    }
    while rest.count >= Self.lengthBytes {
      let count = try Self.length(UnsafeRawBufferPointer(rebasing: rest).loadUnaligned(as: UInt32.self))
      let start = rest.startIndex + Self.lengthBytes
      guard rest.endIndex - start >= count else { break }
      try onFrame(UnsafeRawBufferPointer(rebasing: rest[start..<(start + count)]))
      rest = rest[(start + count)...]
    }
    partial.append(contentsOf: rest)
  }

  /// Moves bytes from `rest` to `partial` until that holds `count` bytes or `rest` is empty.
  private mutating func fill(from rest: inout Slice<UnsafeRawBufferPointer>, upTo count: Int) {
    let missing = min(max(0, count - partial.count), rest.count)
    partial.append(contentsOf: rest.prefix(missing))
    rest = rest.dropFirst(missing)
  }

  /// Decodes and validates a big-endian length prefix.
  private static func length(_ prefix: UInt32) throws(LinkFault) -> Int {
    let count = Int(UInt32(bigEndian: prefix))
    guard Frame.bytes.contains(count) else { throw LinkFault(reason: "invalid frame length: \(count) bytes") }
    return count
  }
}

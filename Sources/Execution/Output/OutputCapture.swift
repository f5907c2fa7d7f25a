import JobModel
import Wire

/// A bounded capture of one output stream: its head, its tail and the number of bytes dropped in between. The tail is
/// kept because it usually explains a failure.
package struct OutputCapture {
  /// The first bytes, without the `released` ones.
  private(set) var head: [UInt8] = []
  /// How many bytes from the start are only in the store.
  private(set) var released = 0
  /// The size up to which the whole capture stays in memory.
  var memoryLimit = Int.max
  /// The latest bytes after the head. The buffer may exceed `tailLimit`, so that it rarely needs compacting.
  private var tailBuffer: [UInt8] = []
  /// The total number of bytes written, including dropped ones.
  package private(set) var count = 0
  /// The maximum number of bytes kept, head and tail together.
  private let limit: Int
  private let tailLimit: Int

  /// How much of the tail is available for error messages, regardless of the limit.
  private static let explanationBytes = 4096

  init(limit: Int) {
    self.limit = limit
    // With a limit below one page, keep only the head.
    tailLimit = limit < 4096 ? 0 : min(limit / 4, 65_536)
  }

  package mutating func append(_ chunk: UnsafeRawBufferPointer) {
    count += chunk.count
    let first = min(chunk.count, limit - tailLimit - headCount)
    if head.count + first > max(head.capacity, OutputPiece.inlineBytes), !isStreamed, memoryLimit < limit {
      // Doubling would hold two copies at a time, whereas capacity that is never touched takes no memory.
      head.reserveCapacity(memoryLimit + 2 * OutputPiece.inlineBytes)
    }
    head.append(contentsOf: chunk.prefix(first))
    guard first < chunk.count else { return }
    let capacity = max(tailLimit, Self.explanationBytes)
    tailBuffer.append(contentsOf: chunk.dropFirst(first).suffix(capacity))
    if tailBuffer.count > 2 * capacity { tailBuffer.removeFirst(tailBuffer.count - capacity) }
  }

  /// The length of the head, including the released bytes.
  var headCount: Int { released + head.count }
  /// Whether the capture has outgrown `memoryLimit`, so that `bytes` may be incomplete.
  var isStreamed: Bool { min(count, limit) > memoryLimit }

  /// Frees the first `stored` bytes of a streamed capture, except those that `end(maximum:)` needs.
  mutating func release(upTo stored: Int) {
    let surplus = min(stored - released, head.count - Self.explanationBytes)
    guard isStreamed, surplus > 0 else { return }
    head = Array(head[surplus...])
    released += surplus
  }

  /// How many bytes are not kept.
  package var dropped: Int { max(0, count - limit) }
  /// The retained tail.
  package var end: ArraySlice<UInt8> { tailBuffer.suffix(min(tailLimit, count - headCount)) }
  var lastByte: UInt8? { tailBuffer.last ?? head.last }
  package var bytes: [UInt8] { end.isEmpty ? head : head + end }

  /// The capture as text, with invalid UTF-8 repaired. A marker replaces dropped bytes, at character boundaries.
  package var text: String {
    if isStreamed { return MessageText.resultNotice(bytes: count, end: end(maximum: 1024)) }
    guard dropped > 0 else { return String(decoding: bytes, as: UTF8.self) }
    let first = String(decoding: head.dropLast(Self.incompleteSuffixLength(of: head)), as: UTF8.self)
    let last = String(decoding: Self.droppingPartialCharacter(end), as: UTF8.self)
    return "\(first)\n[output cut: \(dropped) bytes beyond max_output_bytes (\(limit)) were dropped]\n\(last)"
  }

  /// Returns at most the last `maximum` bytes as text, trimmed of white space and starting at a character boundary.
  package func end(maximum: Int = OutputCapture.explanationBytes) -> String {
    let last = latest(atLeast: maximum)
    let isCut = last.count > maximum || dropped > 0 || headCount > maximum
    let part = isCut ? Self.droppingPartialCharacter(last.suffix(maximum)) : last.suffix(maximum)
    let trimmed = part.drop(while: Self.isSpace)
    let stop = trimmed.lastIndex { !Self.isSpace($0) } ?? trimmed.startIndex - 1
    let text = String(decoding: trimmed[trimmed.startIndex..<stop + 1], as: UTF8.self)
    return isCut ? "… \(text)" : text
  }

  /// What follows the last line feed; `nil` if that is too long to be kept for certain.
  var unfinishedLine: [UInt8]? {
    let last = latest(atLeast: Self.explanationBytes).suffix(Self.explanationBytes)
    if let end = last.lastIndex(of: 0x0A) { return Array(last[(end + 1)...]) }
    return last.count == count ? Array(last) : nil
  }

  private func latest(atLeast bytes: Int) -> ArraySlice<UInt8> {
    // `tailBuffer` is contiguous with the head as long as nothing was discarded from it.
    count == headCount + tailBuffer.count ? head.suffix(bytes) + tailBuffer : tailBuffer[...]
  }

  private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0D).contains(byte) }

  /// Drops leading UTF-8 continuation bytes, of which a character has at most three (RFC 3629).
  private static func droppingPartialCharacter(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    bytes.dropFirst(bytes.prefix(3).prefix { $0 & 0xC0 == 0x80 }.count)
  }

  /// Returns the length of an incomplete UTF-8 sequence at the end of `bytes`.
  private static func incompleteSuffixLength(of bytes: [UInt8]) -> Int {
    for (index, byte) in bytes.suffix(3).reversed().enumerated() where byte & 0xC0 != 0x80 {
      let size = byte < 0xC0 ? 1 : byte < 0xE0 ? 2 : byte < 0xF0 ? 3 : 4
      return size > index + 1 ? index + 1 : 0
    }
    return 0
  }
}

// A part of `KeptProcess`.
extension OutputCapture: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: WireBytes(head), WireBytes(tailBuffer), released, memoryLimit, count, limit, tailLimit)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (head, tailBuffer) = (try reader.value(WireBytes.self).bytes, try reader.value(WireBytes.self).bytes)
    (released, memoryLimit, count, limit, tailLimit) = try reader.values()
  }
}

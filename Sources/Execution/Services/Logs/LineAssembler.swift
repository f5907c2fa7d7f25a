import Glibc

/// Turns the chunks of a stream into whole lines, so that those of several copies do not mix.
struct LineAssembler {
  /// An unfinished line is broken once it exceeds this. No line reaches much more than twice the size.
  static let limit = 65_536

  private(set) var unfinished: [UInt8] = []

  /// Returns the lines that `bytes` completes, each with its line feed.
  mutating func pass(_ bytes: [UInt8]) -> [UInt8] {
    var lines: [UInt8] = []
    for start in stride(from: 0, to: bytes.count, by: Self.limit) {
      let part = bytes[start..<min(bytes.count, start + Self.limit)]
      if part.firstLineFeed != nil, let last = part.lastIndex(of: 0x0A) {
        lines += unfinished
        lines += part[...last]
        unfinished = Array(part[(last + 1)...])
        continue
      }
      unfinished += part
      guard unfinished.count > Self.limit else { continue }
      // Keep the last character, which may be incomplete.
      let cut = unfinished.suffix(4).lastIndex { $0 & 0xC0 != 0x80 } ?? unfinished.count
      lines += unfinished[..<cut]
      lines.append(0x0A)
      unfinished = Array(unfinished[cut...])
    }
    return lines
  }

  /// Returns the last line of a stream that ended without a line feed.
  mutating func finish() -> [UInt8] { unfinished.isEmpty ? [] : exchange(&unfinished, with: []) + [0x0A] }
}

extension ArraySlice<UInt8> {
  fileprivate var firstLineFeed: Int? {
    withUnsafeBytes { (buffer: UnsafeRawBufferPointer) -> Int? in
      guard let base = buffer.baseAddress, let found = memchr(base, 0x0A, buffer.count) else { return nil }
      return startIndex + base.distance(to: UnsafeRawPointer(found))
    }
  }

  /// Removes and returns the first line with its line feed; `nil` if there is no whole line.
  package mutating func popLogLine() -> ArraySlice<UInt8>? {
    guard let end = firstLineFeed else { return nil }
    defer { self = self[(end + 1)...] }
    return self[...end]
  }
}

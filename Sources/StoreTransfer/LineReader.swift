import Glibc
import NodeSettings
import Terminal

/// Reads lines from a file or pipe, buffering one line and one chunk of what follows.
struct LineReader {
  private let descriptor: Int32
  private let path: String
  private var buffer: [UInt8] = []
  /// Where the next line begins in the buffer.
  private var start = 0
  private var isAtEnd = false

  private static let chunkBytes = 1 << 18
  /// The maximum line length in bytes. Without it, a file that has no newlines would exhaust memory.
  private static let maximumLineBytes = 1 << 30

  init(_ descriptor: Int32, named path: String) {
    self.descriptor = descriptor
    self.path = path
  }

  /// Returns the next line including its newline, which the last line may lack; `nil` at the end of input.
  /// - Throws: `FileBytes.Failure` on a read error or a line that is too long.
  mutating func next() throws(FileBytes.Failure) -> ArraySlice<UInt8>? {
    var scanned = start
    while true {
      if let end = buffer[scanned...].firstIndex(of: UInt8(ascii: "\n")) {
        defer { start = end + 1 }
        return buffer[start...end]
      }
      scanned = buffer.count
      if isAtEnd {
        defer { start = buffer.count }
        return start < buffer.count ? buffer[start...] : nil
      }
      if start > 0 {
        buffer.removeFirst(start)
        scanned -= start
        start = 0
      }
      guard buffer.count <= Self.maximumLineBytes else {
        throw FileBytes.Failure(
          path: path, reason: "has a line that is longer than \(Self.maximumLineBytes) bytes", code: EFBIG)
      }
      try read()
    }
  }

  private mutating func read() throws(FileBytes.Failure) {
    var count = 0
    let chunk = [UInt8](unsafeUninitializedCapacity: Self.chunkBytes) { bytes, initialized in
      repeat { count = Glibc.read(descriptor, bytes.baseAddress, bytes.count) } while count < 0 && errno == EINTR
      initialized = max(count, 0)
    }
    if count < 0 { throw FileBytes.Failure(path: path, reason: errorText(errno), code: errno) }
    isAtEnd = count == 0
    buffer += chunk
  }
}

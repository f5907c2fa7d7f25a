import CDirectories
import EventLoop
import Glibc

/// The rotated files of one service's log. Each is named after the position of its first byte in the whole log, so a
/// reader's cursor survives rotations and restarts. All calls block.
struct LogFiles: Sendable {
  static let blockBytes = 256 * 1024

  let parent: String
  let service: String
  var fileBytes = 8 << 20
  var fileCount = 4

  private var directory: String { "\(parent)/\(service)" }

  func path(at start: Int) -> String {
    let digits = String(start)
    return "\(directory)/\(String(repeating: "0", count: max(0, 16 - digits.count)))\(digits).log"
  }

  /// Returns nothing if the directory cannot be read.
  static func names(in directory: String) -> Set<String> {
    let listing = hero_open_directory(AT_FDCWD, directory)
    guard listing >= 0 else { return [] }
    defer { close(listing) }
    let entries = EntryBuffer()
    var names: Set<String> = []
    while entries.read(listing) {
      while let entry = entries.next() { names.insert(String(cString: entry.name)) }
    }
    return names.subtracting([".", ".."])
  }

  /// The positions that each file holds, oldest first.
  func extents() -> [Range<Int>] {
    let starts = Set(Self.names(in: directory).compactMap { Int($0.prefix(16)) })
    return starts.sorted().compactMap { (start: Int) -> Range<Int>? in
      var status = stat()
      return stat(path(at: start), &status) == 0 ? start..<(start + Int(status.st_size)) : nil
    }
  }

  /// The time since the last write; 0 if it is unknown.
  var idleSeconds: Int {
    var status = stat()
    guard let last = extents().last, stat(path(at: last.lowerBound), &status) == 0 else { return 0 }
    return time(nil) - status.st_mtim.tv_sec
  }

  /// Writes lines until the first error.
  /// - Returns: how many of the chunks' bytes were written.
  func append(_ chunks: [LogChunk]) -> Int {
    var block: [UInt8] = []
    var (taken, written) = (0, 0)
    for chunk in chunks {
      let prefix = chunk.prefix
      var rest = chunk.lines[...]
      while let line = rest.popLogLine() {
        block += prefix
        block += line
        taken += line.count
        guard block.count >= Self.blockBytes else { continue }
        guard append(block: block) else { return written }
        written = taken
        block.removeAll(keepingCapacity: true)
      }
    }
    return block.isEmpty || append(block: block) ? taken : written
  }

  func remove() {
    for extent in extents() { unlink(path(at: extent.lowerBound)) }
    rmdir(directory)
  }

  /// Writes all of a block or none of it.
  private func append(block: [UInt8]) -> Bool {
    let existing = extents()
    if existing.isEmpty { for path in [parent, directory] { mkdir(path, 0o700) } }
    var last = existing.last ?? 0..<0
    if !last.isEmpty, last.count + block.count > fileBytes {
      for old in existing.dropLast(fileCount - 1) { unlink(path(at: old.lowerBound)) }
      last = last.upperBound..<last.upperBound
    }
    let file = open(path(at: last.lowerBound), O_RDWR | O_APPEND | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
    guard file >= 0 else { return false }
    defer { close(file) }
    // A power failure can leave half a line.
    var lastByte: UInt8 = 0x0A
    if !last.isEmpty { _ = pread(file, &lastByte, 1, last.count - 1) }
    let bytes: [UInt8] = lastByte == 0x0A ? block : [0x0A] + block
    if (try? WholeWrite.write(bytes, to: file, "write a log")) != nil { return true }
    _ = ftruncate(file, last.count)
    return false
  }
}

import Glibc

// A writer may append and rotate during a read.

extension LogFiles {
  private static var tailBytes: Int { 1 << 20 }

  /// Returns up to a block of lines. It is empty only at the end of the log.
  func read(after cursor: Int, replica: Int?) -> ServiceLogPage {
    let files = extents()
    let end = files.last?.upperBound ?? 0
    // A cursor beyond the end is from a log that was deleted.
    var position = cursor > end ? 0 : max(0, cursor)
    var page = ServiceLogPage()
    for file in files where page.lines.isEmpty {
      page.skippedBytes += Int64(max(0, file.lowerBound - position))
      position = max(position, file.lowerBound)
      while page.lines.isEmpty, position < file.upperBound {
        var rest = bytes(position..<min(file.upperBound, position + Self.blockBytes), of: file)
        while let line = rest.popLogLine() {
          if let parsed = ServiceLogLine(stored: line, of: replica) { page.lines.append(parsed) }
        }
        // A whole block without a line feed is damage.
        let consumed = rest.count == Self.blockBytes ? rest.count : rest.startIndex
        if consumed == 0 { break }
        position += consumed
      }
    }
    page.next = Int64(position)
    return page
  }

  /// Returns the last lines, as far as they fit in `tailBytes`.
  func read(last count: Int, replica: Int?) -> ServiceLogPage {
    let files = extents()
    var newestFirst: [ServiceLogLine] = []
    var next: Int?
    var (size, found, tailStart) = (0, 0, 0)
    search: for file in files.reversed() {
      var end = file.upperBound
      while end > file.lowerBound {
        let start = max(file.lowerBound, end - Self.blockBytes)
        var rest = bytes(start..<end, of: file)
        if start > file.lowerBound { _ = rest.popLogLine() }
        var lines: [ArraySlice<UInt8>] = []
        while let line = rest.popLogLine() { lines.append(line) }
        end = start + (lines.first?.startIndex ?? 0)
        if next == nil { next = start + rest.startIndex }
        for line in lines.reversed() {
          if found >= count { break search }
          guard let parsed = ServiceLogLine(stored: line, of: replica) else { continue }
          (size, found, tailStart) = (size + line.count, found + 1, start + line.startIndex)
          if size <= Self.tailBytes { newestFirst.append(parsed) }
        }
      }
    }
    var page = ServiceLogPage(lines: newestFirst.reversed(), next: Int64(next ?? files.last?.upperBound ?? 0))
    if found > newestFirst.count { page.tailStart = tailStart }
    return page
  }

  private func bytes(_ range: Range<Int>, of file: Range<Int>) -> ArraySlice<UInt8> {
    let descriptor = open(path(at: file.lowerBound), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
    guard descriptor >= 0 else { return [] }
    defer { close(descriptor) }
    var buffer = [UInt8](repeating: 0, count: range.count)
    let count = pread(descriptor, &buffer, range.count, range.lowerBound - file.lowerBound)
    return buffer[..<max(0, count)]
  }
}

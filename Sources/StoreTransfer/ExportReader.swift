import Glibc
import NodeSettings

/// Why the rest of an export cannot be read.
package enum ExportDamage: Error, Equatable, CustomStringConvertible {
  /// A line is damaged or out of sequence. Lines count from 1.
  case line(Int, String)
  /// The export is truncated: it has this many complete lines and no `end` line.
  case truncated(after: Int)
  case unreadable(FileBytes.Failure)

  package var description: String {
    switch self {
    case .line(let number, let reason): "line \(number) \(reason)"
    case .truncated(let count): "it is truncated after line \(count)"
    case .unreadable(let failure): "\(failure.path): \(failure.reason)"
    }
  }
}

/// Reads an export line by line, and verifies each line against the running checksum before returning it.
///
/// It ignores what editors and file transfers change: a BOM, CRLF, blank lines, spaces around a line and the final
/// newline.
package struct ExportReader {
  private var lines: LineReader
  let seal = ExportSeal()
  /// The number of lines read and verified so far; `byteCount` is their total size.
  private(set) var lineCount = 0
  private(set) var byteCount = 0
  private(set) var runnerCount = 0
  private(set) var jobCount = 0
  /// Whether the `end` line has been read.
  private(set) var isComplete = false
  /// Whether the last line read ended with a newline.
  private(set) var isAtLineStart = true
  private var hasHeader = false

  /// Reads from an open descriptor, which the caller must close. `path` is used only in error messages.
  package init(_ descriptor: Int32, named path: String) { lines = LineReader(descriptor, named: path) }

  /// The next line; `nil` after the last.
  mutating func next() throws(ExportDamage) -> ExportLine? {
    while true {
      let raw: ArraySlice<UInt8>?
      do throws(FileBytes.Failure) { raw = try lines.next() } catch { throw .unreadable(error) }
      guard let raw else {
        guard isComplete else { throw .truncated(after: lineCount) }
        return nil
      }
      isAtLineStart = raw.last == UInt8(ascii: "\n")
      let bytes = Self.trimmed(raw)
      var line: ExportLine?
      if !bytes.isEmpty { line = try verified(bytes) }
      lineCount += 1
      byteCount += raw.count
      if let line { return line }
    }
  }

  private static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    func isSpace(_ byte: UInt8) -> Bool { " \t\r\n".utf8.contains(byte) }
    var bytes = line.dropFirst(line.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0).drop(while: isSpace)
    while let last = bytes.last, isSpace(last) { bytes = bytes.dropLast() }
    return bytes
  }

  private mutating func verified(_ bytes: ArraySlice<UInt8>) throws(ExportDamage) -> ExportLine {
    let number = lineCount + 1
    guard !isComplete else { throw .line(number, "comes after the end") }
    if !hasHeader, !Self.startsLikeExport(bytes) {
      let known = Self.signatures.first { bytes.starts(with: $0.bytes) }
      throw .line(number, known?.reason ?? "is not the beginning of an export, or the export was reformatted")
    }
    let checksum = seal.text
    guard seal.accepts(bytes) else {
      if bytes.contains(UInt8(ascii: "\r")) {
        throw .line(number, "contains a lone CR; convert the line endings to LF")
      }
      guard isAtLineStart else { throw .truncated(after: lineCount) }
      throw .line(number, "is damaged or was edited, or lines before it are missing")
    }
    do throws(ExportLineError) {
      let line = try ExportLine(parsing: bytes)
      try count(line, checksum)
      return line
    } catch {
      throw .line(number, error.reason)
    }
  }

  /// The first bytes of forms in which an export is often kept.
  private static let signatures: [(bytes: [UInt8], reason: String)] = [
    ([0xFF, 0xFE], "is UTF-16; convert the file with `iconv -f UTF-16 -t UTF-8`"),
    ([0xFE, 0xFF], "is UTF-16; convert the file with `iconv -f UTF-16 -t UTF-8`"),
    ([0x1F, 0x8B], "is compressed; pipe the file through `gzip -dc`"),
    ([0x28, 0xB5, 0x2F, 0xFD], "is compressed; pipe the file through `zstd -dc`"),
    (Array("SQLite format 3".utf8), "is the start of an SQLite database; run `store export` on it first"),
  ]

  /// Whether these are the first bytes of an export, perhaps not all of them.
  static func startsLikeExport(_ bytes: ArraySlice<UInt8>) -> Bool {
    let beginning = #"{"format":"\#(ExportHeader.format)""#.utf8
    return bytes.starts(with: beginning) || (bytes.count < beginning.count && beginning.starts(with: bytes))
  }

  /// Counts a line, and verifies a checkpoint against the counts and the `checksum` of all preceding lines.
  private mutating func count(_ line: ExportLine, _ checksum: String) throws(ExportLineError) {
    switch line {
    case .header:
      guard !hasHeader else { throw ExportLineError(reason: "is a second header") }
      hasHeader = true
    case .runner: runnerCount += 1
    case .job: jobCount += 1
    case .record, .output, .files, .webhook: break
    case .checkpoint(let written), .end(let written):
      guard written.runners == runnerCount, written.jobs == jobCount, written.checksum == checksum else {
        throw ExportLineError(reason: "does not match the preceding lines")
      }
      if case .end = line { isComplete = true }
    }
    guard hasHeader else { throw ExportLineError(reason: "is not a header") }
  }
}

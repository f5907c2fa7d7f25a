import Configuration
import Glibc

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

  /// Reads from an open descriptor, which the caller must close. `path` is used only in error messages.
  package init(_ descriptor: Int32, named path: String) { lines = LineReader(descriptor, named: path) }

  /// The next line; `nil` after the last.
  mutating func next() throws(ExportDamage) -> ExportLine? {
    let bytes: ArraySlice<UInt8>?
    do throws(FileBytes.Failure) { bytes = try lines.next() } catch { throw .unreadable(error) }
    guard let bytes else {
      guard isComplete else { throw .truncated(after: lineCount) }
      return nil
    }
    let number = lineCount + 1
    guard !isComplete else { throw .line(number, "comes after the end") }
    if number == 1, !Self.startsLikeExport(bytes) { throw .line(1, "is not the beginning of an export") }
    guard bytes.last == UInt8(ascii: "\n") else { throw .truncated(after: lineCount) }
    let checksum = seal.text
    guard seal.accepts(bytes) else { throw .line(number, "is damaged, or lines before it are missing") }
    let line: ExportLine
    do throws(ExportLineError) {
      line = try ExportLine(parsing: bytes)
      try count(line, checksum)
    } catch {
      throw .line(number, error.reason)
    }
    lineCount = number
    byteCount += bytes.count
    return line
  }

  /// Whether these are the first bytes of an export, perhaps not all of them.
  static func startsLikeExport(_ bytes: ArraySlice<UInt8>) -> Bool {
    let beginning = #"{"format":"\#(ExportHeader.format)""#.utf8
    return bytes.starts(with: beginning) || (bytes.count < beginning.count && beginning.starts(with: bytes))
  }

  /// Counts a line, and verifies a checkpoint against the counts and the `checksum` of all preceding lines.
  private mutating func count(_ line: ExportLine, _ checksum: String) throws(ExportLineError) {
    switch line {
    case .header: guard lineCount == 0 else { throw ExportLineError(reason: "is a second header") }
    case .runner: runnerCount += 1
    case .job: jobCount += 1
    case .checkpoint(let written), .end(let written):
      guard written.runners == runnerCount, written.jobs == jobCount, written.checksum == checksum else {
        throw ExportLineError(reason: "does not match the preceding lines")
      }
      if case .end = line { isComplete = true }
    }
    guard lineCount > 0 || runnerCount + jobCount == 0 else { throw ExportLineError(reason: "is not a header") }
  }
}

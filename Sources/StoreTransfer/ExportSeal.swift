import JSONRPC

/// Adds or verifies the checksum mark that ends each line of an export.
///
/// The mark is a prefix of the SHA-256 of all preceding bytes. A changed, missing or reordered line is therefore
/// detected on the spot, before it is used:
///
///     {"job":{…},"mark":"0123456789abcdef"}
final class ExportSeal {
  private let checksum: RunningChecksum

  init(_ checksum: RunningChecksum = RunningChecksum()) { self.checksum = checksum }

  /// Returns an independent copy of the current state.
  func copy() -> ExportSeal { ExportSeal(checksum.copy()) }

  private static let opening = Array(#","mark":""#.utf8)
  private static let ending = Array("\"}\n".utf8)
  private static let length = opening.count + 16 + ending.count

  /// SHA-256 of all lines so far.
  var text: String { checksum.text }

  /// Appends an object as a line.
  func append(_ object: JSON, to bytes: inout [UInt8]) {
    let start = bytes.count
    object.write(into: &bytes)
    bytes.removeLast()
    checksum.add(bytes[start...])
    let mark = bytes.count
    bytes += Self.opening
    bytes += checksum.mark.utf8
    bytes += Self.ending
    checksum.add(bytes[mark...])
  }

  /// Consumes a line, including its newline, and returns whether its mark matches the running checksum.
  func accepts(_ line: ArraySlice<UInt8>) -> Bool {
    guard line.count > Self.length else { return false }
    let end = line.suffix(Self.length)
    checksum.add(line.dropLast(Self.length))
    guard end.elementsEqual(Self.opening + checksum.mark.utf8 + Self.ending) else { return false }
    checksum.add(end)
    return true
  }
}

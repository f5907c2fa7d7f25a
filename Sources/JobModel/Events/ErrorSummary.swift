import ExactText

/// Shortens a job's error. Its start says how the process ended, and programs name the cause at its end.
package enum ErrorSummary {
  private static let gap = " … "

  /// Returns one line without colours or control characters. Summarizing that again changes nothing.
  /// - Parameter maximumBytes: at least 40.
  package static func line(_ text: String, maximumBytes: Int) -> String {
    // Earlier versions added their ellipsis beyond the limit.
    let tolerated = maximumBytes + "…".utf8.count
    if text.utf8.count <= tolerated, text.allBytesSatisfy({ !isControl($0) }) { return text }
    let bytes = withoutColours(text)
    if bytes.count <= tolerated { return printable(bytes[...]) }
    let all = lines(bytes)
    guard let first = all.first, let last = all.last else { return "" }
    let whole = bytes[first.startIndex..<last.endIndex]
    if whole.count <= maximumBytes { return printable(whole) }
    let third = maximumBytes / 3
    var pieces = [prefix(first, third)]
    // Indented lines are usually the frames of a stack trace, which would push its message out.
    if let cause = all.last(where: { $0[$0.startIndex] > 0x20 }) {
      if cause.startIndex == first.startIndex {
        if all.count > 1 { pieces = [prefix(first, 2 * third)] }
      } else if last.endIndex - cause.startIndex > maximumBytes - pieces[0].count - gap.utf8.count {
        pieces.append(prefix(cause, third))
      }
    }
    let room = maximumBytes - pieces.reduce(0) { $0 + $1.count + gap.utf8.count }
    var end = whole.suffix(max(room, 0)).drop(while: isContinuation)
    if let next = all.first(where: { $0.startIndex >= end.startIndex }), next.startIndex - end.startIndex < room / 2 {
      end = whole[next.startIndex...]
    }
    return (pieces + [end]).map(printable).joined(separator: gap)
  }

  /// Returns the last lines that are not empty, each shortened like `line`.
  package static func lastLines(_ count: Int, of text: String, maximumBytes: Int) -> [String] {
    lines(withoutColours(text)).suffix(count).map { line(printable($0), maximumBytes: maximumBytes) }
  }

  private static func lines(_ bytes: [UInt8]) -> [ArraySlice<UInt8>] { bytes.split { $0 == 0x0A || $0 == 0x0D } }

  private static func prefix(_ line: ArraySlice<UInt8>, _ count: Int) -> ArraySlice<UInt8> {
    guard line.count > count else { return line }
    return line[..<(line.prefix(count + 1).lastIndex { !isContinuation($0) } ?? line.startIndex)]
  }

  private static func isControl(_ byte: UInt8) -> Bool { byte < 0x20 || byte == 0x7F }
  private static func isContinuation(_ byte: UInt8) -> Bool { byte & 0xC0 == 0x80 }

  private static func printable(_ bytes: ArraySlice<UInt8>) -> String {
    String(decoding: bytes.map { isControl($0) ? 0x20 : $0 }, as: UTF8.self)
  }

  private static func withoutColours(_ text: String) -> [UInt8] {
    let pieces = Array(text.utf8).split(separator: 0x1B, omittingEmptySubsequences: false)
    var plain = Array(pieces[0])
    for piece in pieces.dropFirst() {
      let rest = piece.dropFirst().drop { (UInt8(ascii: "0")...UInt8(ascii: ";")).contains($0) }
      let isColour = piece.first == UInt8(ascii: "[") && rest.first == UInt8(ascii: "m")
      if !isColour { plain.append(0x20) }
      plain += isColour ? rest.dropFirst() : piece
    }
    return plain
  }
}

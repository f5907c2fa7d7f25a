/// Finds patterns in the text that a terminal would show, by skipping escape sequences (ECMA-48) such as colours.
struct VisibleMatcher: Sendable {
  private enum Place { case text, afterEscape, intermediates, parameters }

  /// A longer run of sequences ends a match, which bounds the output that is held back.
  private static let longestGap = 256

  private var place = Place.text
  private var state = 0
  /// The positions in the stream of the latest visible bytes, as far as they begin a pattern.
  private var positions: ArraySlice<Int> = []

  /// Where a match that is still incomplete begins.
  var pendingStart: Int? { positions.first }

  /// Whether it is where a matcher that skips nothing is: in this state, with a partial match at these positions.
  func agrees(with state: Int, at prefix: Range<Int>) -> Bool {
    place == .text && self.state == state && positions.elementsEqual(prefix)
  }

  /// The visible bytes of the incomplete match that lie before a position.
  func pendingText(before end: Int, in patterns: MaskPatterns) -> ArraySlice<UInt8> {
    patterns.prefix(at: state).prefix(positions.count { $0 < end })
  }

  /// Catches up with such a matcher.
  mutating func advance(to state: Int, at prefix: Range<Int>) { (self.state, positions) = (state, ArraySlice(prefix)) }

  /// Takes the byte at `position`, and returns the start of the longest match that it completes.
  mutating func match(_ byte: UInt8, at position: Int, in patterns: MaskPatterns) -> Int? {
    if skips(byte) {
      if let last = positions.last, position - last > Self.longestGap { (state, positions) = (0, []) }
      return nil
    }
    let previous = state
    state = patterns.next(state, byte)
    if state == 0, previous == 0 { return nil }
    positions.append(position)
    positions.removeFirst(positions.count - patterns.prefixLength(at: state))
    let length = patterns.matchLength(at: state)
    return length > 0 ? positions[positions.endIndex - length] : nil
  }

  private mutating func skips(_ byte: UInt8) -> Bool {
    if byte == 0x1B {
      place = .afterEscape
      return true
    }
    switch (place, byte) {
    case (.text, _): return false
    case (.afterEscape, UInt8(ascii: "[")), (.parameters, 0x20...0x3F): place = .parameters
    case (_, 0x20...0x2F): place = .intermediates
    default:
      place = .text
      return (0x30...0x7E).contains(byte)
    }
    return true
  }
}

import Glibc
import Wire

/// Replaces secrets in one output stream with `***`. The result does not depend on how the stream is split into chunks.
package struct OutputMask: Sendable {
  private let patterns: MaskPatterns
  private var state = 0
  private var visible = VisibleMatcher()
  /// The number of replacements so far.
  package private(set) var count = 0
  /// The position in the stream up to which everything is passed on or replaced.
  private var released = 0
  /// The bytes from `released` on, which may turn out to be a secret.
  private var held: [UInt8] = []
  /// The positions of the matches that are not replaced yet, in order. Those that overlap are merged.
  private var matches: [Range<Int>] = []

  private static let marker = Array("***".utf8)

  package init(_ patterns: MaskPatterns) { self.patterns = patterns }

  /// A mask for the same secrets in another stream.
  var restarted: OutputMask { OutputMask(patterns) }

  /// Takes the next chunk, and returns the output that is now safe to show.
  package mutating func pass(_ chunk: UnsafeRawBufferPointer) -> [UInt8] {
    var position = released + held.count
    held.append(contentsOf: chunk)
    // Without escape sequences, both matchers would find the same.
    let hasEscape = chunk.baseAddress.flatMap { memchr($0, 0x1B, chunk.count) } != nil
    let isPlain = !hasEscape && visible.agrees(with: state, at: partialMatch(before: position))
    for byte in chunk {
      let visibleStart = isPlain ? nil : visible.match(byte, at: position, in: patterns)
      position += 1
      state = patterns.next(state, byte)
      var start = position - patterns.matchLength(at: state)
      if let visibleStart { start = min(start, visibleStart) }
      guard start < position else { continue }
      while let last = matches.last, last.upperBound > start { start = min(start, matches.removeLast().lowerBound) }
      matches.append(start..<position)
    }
    let partial = partialMatch(before: position)
    if isPlain { visible.advance(to: state, at: partial) }
    return release(upTo: min(partial.lowerBound, visible.pendingStart ?? position))
  }

  private func partialMatch(before end: Int) -> Range<Int> { (end - patterns.prefixLength(at: state))..<end }

  /// Returns what was held back, at the end of the stream.
  package mutating func finish() -> [UInt8] {
    (state, visible) = (0, VisibleMatcher())
    return release(upTo: released + held.count)
  }

  /// - Parameter limit: no future match begins before this position.
  private mutating func release(upTo limit: Int) -> [UInt8] {
    var output: [UInt8] = []
    let base = released
    let settled = matches.prefix { $0.lowerBound <= limit }.count
    for match in matches[..<settled] {
      // Otherwise it continues a match whose marker is written.
      if match.lowerBound >= released {
        output += held[(released - base)..<(match.lowerBound - base)]
        output += Self.marker
        count += 1
      }
      released = match.upperBound
    }
    if limit > released {
      output += held[(released - base)..<(limit - base)]
      released = limit
    }
    matches.removeFirst(settled)
    held.removeFirst(released - base)
    return output
  }
}

extension OutputMask {
  var secrets: [String] { patterns.secrets }

  var kept: KeptMask {
    let plain = patterns.prefix(at: state).dropLast(held.count)
    let shown = visible.pendingText(before: released, in: patterns)
    return KeptMask(
      context: WireBytes(Array(plain.count < shown.count ? shown : plain)), held: WireBytes(held), count: count)
  }

  /// Brings a new mask to where another one was. Returns the held bytes that this one finds safe to show.
  mutating func resume(_ kept: KeptMask) -> [UInt8] {
    _ = kept.context.bytes.withUnsafeBytes { pass($0) }
    (released, held, matches, count) = (kept.context.bytes.count, [], [], kept.count)
    return kept.held.bytes.withUnsafeBytes { pass($0) }
  }
}

import Terminal

/// The indices of an array, written as `1-200`, `0-90:10` or `3,7-9`.
package enum ArrayRanges {
  /// - Parameter path: the flag or field that holds the text.
  package static func items(_ text: String, atMost maximum: Int, at path: String) throws(InvalidDefinition)
    -> [JobGraph.Item]
  {
    func number(_ text: Substring?) -> Int? {
      guard let words = text?.split(whereSeparator: \.isWhitespace), words.count == 1 else { return nil }
      return UInt32(words[0]).map { Int($0) }
    }
    var indices: [Int] = []
    for range in text.utf8.split(separator: UInt8(ascii: ","), maxSplits: maximum, omittingEmptySubsequences: false) {
      // Three numbers need far less.
      let range = range.count <= 256 ? Substring(range) : ""
      let parts = range.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
      let ends = parts[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
      guard let first = number(ends.first), let last = number(ends.last), first <= last, parts.count <= ends.count,
        let step = parts.count == 2 ? number(parts[1]) : 1, step > 0
      else {
        throw InvalidDefinition(path, "expected ascending ranges such as 1-200, 0-90:10 or 3,7-9, got \(quoted(text))")
      }
      guard indices.count + (last - first) / step < maximum else {
        throw InvalidDefinition(path, "an array may have at most \(maximum) jobs")
      }
      indices += stride(from: first, through: last, by: step)
    }
    guard Set(indices).count == indices.count else {
      throw InvalidDefinition(path, "the ranges \(quoted(text)) overlap")
    }
    return indices.map { ($0, "\($0)") }
  }
}

/// The candidate that a mistyped word most likely stands for, if any is near: at most a third of its letters wrong.
package func suggestion(for word: String, among candidates: [String]) -> String? {
  guard word.utf8.count <= maximumWordBytes else { return nil }
  let word = Array(word.lowercased().unicodeScalars)
  var pairs: [(index: Int, allowed: Int, a: [Unicode.Scalar], b: [Unicode.Scalar])] = []
  for (index, text) in candidates.enumerated() where text.utf8.count <= maximumWordBytes {
    let candidate = Array(text.lowercased().unicodeScalars)
    let allowed = max(1, max(word.count, candidate.count) / 3)
    guard abs(word.count - candidate.count) <= allowed else { continue }
    // A common beginning and end add nothing to the distance.
    var (start, end) = (0, 0)
    let shorter = min(word.count, candidate.count)
    while start < shorter, word[start] == candidate[start] { start += 1 }
    while start + end < shorter, word[word.count - 1 - end] == candidate[candidate.count - 1 - end] { end += 1 }
    let (a, b) = (Array(word[start..<word.count - end]), Array(candidate[start..<candidate.count - end]))
    pairs.append((index, allowed, a, b))
  }
  // After a typo little is left to compare, so the likely candidates come before the budget runs out.
  var budget = maximumComparisons
  var best: (distance: Int, index: Int)?
  for pair in pairs.sorted(by: { $0.a.count * $0.b.count < $1.a.count * $1.b.count }) {
    budget -= pair.a.count * pair.b.count
    if budget < 0 { break }
    let found = (distance: editDistance(pair.a, pair.b), index: pair.index)
    if found.distance <= pair.allowed, best.map({ found < $0 }) ?? true { best = found }
  }
  return best.map { candidates[$0.index] }
}

// The word and the candidates may come from a request.
private let maximumWordBytes = 256
private let maximumComparisons = 100_000

/// Returns the hint `did you mean "…"?` if one of the candidates is close to `word`.
package func didYouMean(_ word: String, among candidates: [String]) -> String? {
  suggestion(for: word, among: candidates).map { "did you mean \"\($0)\"?" }
}

/// How many letters must be inserted, removed, replaced or swapped with their neighbour (optimal string alignment).
private func editDistance(_ a: [Unicode.Scalar], _ b: [Unicode.Scalar]) -> Int {
  var beforePrevious: [Int] = []
  var previous = Array(0...b.count)
  for i in 0..<a.count {
    var current = [i + 1]
    for j in 0..<b.count {
      var best = min(previous[j + 1] + 1, current[j] + 1, previous[j] + (a[i] == b[j] ? 0 : 1))
      if i > 0, j > 0, a[i] == b[j - 1], a[i - 1] == b[j] { best = min(best, beforePrevious[j - 1] + 1) }
      current.append(best)
    }
    (beforePrevious, previous) = (previous, current)
  }
  return previous[b.count]
}

import ExactText

/// Any number of path patterns, which are matched together.
///
/// Patterns that begin with the same names share nodes. A position is the set of nodes whose children the next name of
/// a path may match.
struct PatternTree: Sendable {
  struct Node: Sendable {
    let part: NamePattern
    /// Whether this part or an earlier one has a wildcard.
    let isAfterWildcard: Bool
    /// The last nodes of the patterns that lead through this one.
    var ends: Set<Int> = []
    /// The children by their text, except `**`.
    var children: [ExactText: Int] = [:]
    /// The child `**`.
    var recursive: Int?
    /// The children with wildcards, by `NamePattern.key`.
    var wildcards: [NamePattern.Key: [Int]] = [:]
  }

  /// The first is the root.
  private(set) var nodes = [Node(part: NamePattern(""), isAfterWildcard: false)]
  /// The last node of each pattern, in the order given.
  private(set) var ends: [Int] = []

  init(_ patterns: [String]) {
    for pattern in patterns {
      var trail = [0]
      for part in PathPattern(pattern).parts { trail.append(child(part, of: trail[trail.count - 1])) }
      let end = trail[trail.count - 1]
      for node in trail { nodes[node].ends.insert(end) }
      ends.append(end)
    }
  }

  private mutating func child(_ part: NamePattern, of parent: Int) -> Int {
    let text = ExactText(part.text)
    if let known = part.isRecursive ? nodes[parent].recursive : nodes[parent].children[text] { return known }
    let (index, hasWildcards) = (nodes.count, PathPattern.hasWildcards(part.text))
    let isAfterWildcard = hasWildcards || nodes[parent].isAfterWildcard
    nodes.append(Node(part: part, isAfterWildcard: isAfterWildcard))
    if part.isRecursive {
      nodes[parent].recursive = index
    } else {
      nodes[parent].children[text] = index
      if hasWildcards { nodes[parent].wildcards[part.key, default: []].append(index) }
    }
    return index
  }

  func isEnd(_ node: Int) -> Bool { nodes[node].ends.contains(node) }

  /// The position after these nodes have matched, which includes each `**` that may stand for no directory.
  func position(after matched: [Int]) -> Set<Int> { Set(matched + matched.compactMap { nodes[$0].recursive }) }

  /// The children of a node, except `**`, that match a name.
  func children(of node: Int, matching name: NamePattern.Name) -> [Int] {
    let exact = nodes[node].children[ExactText(name.text)]
    var found = exact.map { [$0] } ?? []
    if nodes[node].wildcards.isEmpty { return found }
    for key in name.keys {
      guard let candidates = nodes[node].wildcards[key] else { continue }
      for child in candidates where child != exact && nodes[child].part.matches(name) { found.append(child) }
    }
    return found
  }

  /// Whether a pattern matches the path, or a directory above it.
  func covers(_ names: [String], unless isCancelled: () -> Bool) -> Bool {
    var current = position(after: [0])
    for name in names.lazy.map({ NamePattern.Name($0) }) {
      var matched: [Int] = []
      for node in current {
        if isCancelled() { return false }
        matched += children(of: node, matching: name)
        if nodes[node].part.isRecursive, !name.isHidden { matched.append(node) }
      }
      if matched.contains(where: isEnd) { return true }
      current = position(after: matched)
    }
    return false
  }
}

/// A path whose names are patterns. `**` stands for any number of directories.
package struct PathPattern: Sendable {
  let parts: [NamePattern]

  init(_ text: String) {
    var parts: [NamePattern] = []
    for part in Self.names(text).map({ NamePattern($0) }) where !part.isRecursive || parts.last?.isRecursive != true {
      parts.append(part)
    }
    if parts.last?.isRecursive == true { parts.append(NamePattern("*")) }
    self.parts = parts
  }

  package static func hasWildcards(_ text: String) -> Bool { text.utf8.contains { "*?[".utf8.contains($0) } }

  static func names(_ path: String) -> [String] { RelativePath.components(path).filter { !$0.isEmpty && $0 != "." } }

  func matches(_ names: [String], includingHidden: Bool = false) -> Bool {
    // The parts that the next name may match.
    var positions: Set<Int> = [0]
    for name in names {
      var next: Set<Int> = []
      for var index in positions where index < parts.count {
        if parts[index].isRecursive {
          if parts[index].matches(name, includingHidden: includingHidden) { next.insert(index) }
          index += 1
        }
        if parts[index].matches(name, includingHidden: includingHidden) { next.insert(index + 1) }
      }
      positions = next
      if next.isEmpty { break }
    }
    return positions.contains(parts.count)
  }
}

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

  /// Whether a pattern names something below its directory.
  package static func isInside(_ text: String) -> Bool { !names(text).isEmpty && !names(text).contains("..") }

  static func names(_ path: String) -> [String] { RelativePath.components(path).filter { !$0.isEmpty && $0 != "." } }

  func matches(_ names: [String], includingHidden: Bool = false) -> Bool {
    positions(after: names, includingHidden: includingHidden).contains(parts.count)
  }

  /// Whether it could match a path inside this directory.
  func reaches(into names: [String]) -> Bool {
    positions(after: names, includingHidden: true).contains { $0 < parts.count }
  }

  /// Returns the parts that the next name may match.
  private func positions(after names: [String], includingHidden: Bool) -> Set<Int> {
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
    return positions
  }
}

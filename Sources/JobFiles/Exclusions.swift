/// What to leave out of an upload. A pattern matches at any depth unless it begins with `/` or `./`, and only
/// directories if it ends with `/`.
package struct Exclusions: Sendable {
  private var rules: [(pattern: PathPattern, needsDirectory: Bool)] = []

  /// The patterns as they are written, from the top.
  private var spellings: [PathPattern] = []

  var isEmpty: Bool { rules.isEmpty }

  package init() {}

  package init(_ patterns: [String]) throws(FileError) {
    for text in patterns {
      if PathPattern.names(text).isEmpty { throw FileError("the exclude pattern \"\(text)\" names no file") }
      if text.hasPrefix("!") {
        throw FileError("the exclude pattern \"\(text)\" cannot be negated; name what to keep as another input")
      }
      let names = RelativePath.components(text)
      let isAnchored = names[0].isEmpty || names[0] == "."
      rules.append((PathPattern(isAnchored ? text : "**/\(text)"), names.last == ""))
      spellings.append(PathPattern(text))
    }
  }

  /// Whether a pattern would match this path even if it applied only at the top.
  func spells(_ path: String) -> Bool {
    spellings.contains { $0.matches(PathPattern.names(path), includingHidden: true) }
  }

  func contains(_ path: String, isDirectory: @autoclosure () -> Bool) -> Bool {
    if isEmpty { return false }
    let names = PathPattern.names(path)
    for rule in rules where rule.pattern.matches(names, includingHidden: true) {
      if !rule.needsDirectory || isDirectory() { return true }
    }
    return false
  }
}

// Reads blanks, operators, redirections and words.

extension ShellParser {
  func has(_ token: StaticString) -> Bool {
    let count = token.utf8CodeUnitCount
    return index + count <= text.endIndex && (0..<count).allSatisfy { text[index + $0] == token.utf8Start[$0] }
  }

  mutating func take(_ token: StaticString) -> Bool {
    guard has(token) else { return false }
    index += token.utf8CodeUnitCount
    tokenEnd = index
    return true
  }

  mutating func expect(_ token: StaticString) throws(Unparsable) { if !take(token) { throw Unparsable() } }

  func hasKeyword(_ keyword: StaticString) -> Bool { has(keyword) && endsWord(at: index + keyword.utf8CodeUnitCount) }

  mutating func takeKeyword(_ keyword: StaticString) -> Bool {
    skipBlanks()
    return hasKeyword(keyword) && take(keyword)
  }

  mutating func expectKeyword(_ keyword: StaticString) throws(Unparsable) {
    if !takeKeyword(keyword) { throw Unparsable() }
  }

  mutating func descend() throws(Unparsable) {
    if depth == Self.maximumDepth { throw Unparsable() }
    depth += 1
  }

  private func endsWord(at offset: Int) -> Bool {
    guard offset < text.endIndex else { return true }
    switch Unicode.Scalar(text[offset]) {
    case " ", "\t", "\n", ";", "&", "|", "(", ")", "<", ">": return true
    case "`": return isInBackticks
    default: return false
    }
  }

  /// Also skips a comment.
  mutating func skipBlanks() {
    while index < text.endIndex {
      switch Unicode.Scalar(text[index]) {
      case " ", "\t": index += 1
      case "\\" where has("\\\n"): index += 2
      case "#": while index < text.endIndex, !has("\n"), !(isInBackticks && has("`")) { index += 1 }
      default: return
      }
    }
  }

  mutating func skipLines() {
    while true {
      skipBlanks()
      guard has("\n") else { return }
      index += 1
      let pending = documents
      documents = []
      for (delimiter, stripsTabs, expands) in pending {
        var body = index..<index
        while index < text.endIndex {
          let line = text[index...].prefix { $0 != UInt8(ascii: "\n") }
          index = min(line.endIndex + 1, text.endIndex)
          if line.drop(while: { stripsTabs && $0 == UInt8(ascii: "\t") }).elementsEqual(delimiter) { break }
          body = body.lowerBound..<index
        }
        if expands { readExpansions(in: body) }
      }
    }
  }

  /// Bash parses these only when it runs the command, so an error in one ends nothing.
  private mutating func readExpansions(in document: Range<Int>) {
    let outer = (text, index, tokenEnd, isInBackticks)
    defer { ((text, index, tokenEnd, isInBackticks), documents) = (outer, []) }
    (text, index) = (text[..<document.upperBound], document.lowerBound)
    var ignored = Word()
    while index < text.endIndex, (try? part(of: &ignored, isQuoted: true)) != nil {
      ignored.removeAll(keepingCapacity: true)
    }
  }

  /// Reads a redirection if one follows, and adds its target to the words.
  mutating func redirection(_ words: inout [Word]) throws(Unparsable) -> Bool {
    let start = index
    while index < text.endIndex, (0x30...0x39).contains(text[index]) { index += 1 }
    if index == start, has("&>") {
      result.combinedRedirection = result.combinedRedirection ?? (has("&>>") ? "&>>" : "&>")
      index += 1
    }
    guard has("<") && !has("<(") || has(">") && !has(">(") else {
      index = start
      return false
    }
    let isDocument = has("<<") && !has("<<<")
    let stripsTabs = has("<<-")
    for symbol: StaticString in ["<<<", "<<-", "<<", "<&", "<>", "<", ">>", ">&", ">|", ">"] {
      if take(symbol) { break }
    }
    skipBlanks()
    let targetStart = index
    guard let target = try word() else { throw Unparsable() }
    if isDocument { documents.append((target, stripsTabs, expands: target.count == index - targetStart)) }
    words.append(target)
    return true
  }

  /// Returns the next word without its quotes and substitutions; `nil` at an operator.
  mutating func word() throws(Unparsable) -> Word? {
    let start = index
    var word = Word()
    while index < text.endIndex {
      if take("<(") || take(">(") {
        try substitution()
      } else if has("("), index > start, text[index - 1] == UInt8(ascii: "=") {
        try arrayElements()
      } else if has("("), index > start, "?*+@!".utf8.contains(text[index - 1]) {
        try skipBalanced(from: "(", to: ")")
      } else if endsWord(at: index) {
        break
      } else {
        try part(of: &word, isQuoted: false)
      }
    }
    guard index > start else { return nil }
    tokenEnd = index
    return word
  }

  /// Reads one byte, escape, quotation or expansion.
  private mutating func part(of word: inout Word, isQuoted: Bool) throws(Unparsable) {
    let byte = text[index]
    switch Unicode.Scalar(byte) {
    case "\\" where index + 1 < text.endIndex:
      let next = text[index + 1]
      if isQuoted, !"$`\"\\\n".utf8.contains(next) { word.append(byte) }
      if next != UInt8(ascii: "\n") { word.append(next) }
      index += 2
    case "'" where !isQuoted:
      guard let end = text[(index + 1)...].firstIndex(of: byte) else { throw Unparsable() }
      word += text[(index + 1)..<end]
      index = end + 1
    case "\"" where !isQuoted:
      index += 1
      while index < text.endIndex, !has("\"") { try part(of: &word, isQuoted: true) }
      try expect("\"")
    case "`":
      if isInBackticks { throw Unparsable() }
      index += 1
      isInBackticks = true
      try list()
      isInBackticks = false
      try expect("`")
    case "$":
      index += 1
      try expansion(of: &word, isQuoted: isQuoted)
    default:
      word.append(byte)
      index += 1
    }
  }

  private mutating func expansion(of word: inout Word, isQuoted: Bool) throws(Unparsable) {
    let start = index - 1
    if try arithmetic() { return }
    if take("(") { return try substitution() }
    if !isQuoted, take("'") {
      while index < text.endIndex, !has("'") { index += has("\\") ? 2 : 1 }
      return try expect("'")
    }
    noteSourceReference(at: index + (has("{#") ? 2 : has("{") ? 1 : 0))
    if has("{") { try skipBalanced(from: "{", to: "}", nests: false) } else { _ = take("$") }
    word += text[start..<index]
  }

  private mutating func noteSourceReference(at offset: Int) {
    let name = text[offset...].prefix(while: \.isNameByte)
    if name.elementsEqual("BASH_SOURCE".utf8) { result.sourceReferences.append(name.indices) }
  }

  private mutating func substitution() throws(Unparsable) {
    // A line break inside does not begin the here-documents of the outer line.
    let outer = documents
    documents = []
    try list()
    try expect(")")
    documents = outer + documents
  }

  private mutating func arrayElements() throws(Unparsable) {
    try descend()
    defer { depth -= 1 }
    index += 1
    arrayCount += 1
    repeat { skipLines() } while try word() != nil
    try expect(")")
  }

  /// Reads `((…))` if that follows. `((a) | b)` is no arithmetic, and is left unread.
  mutating func arithmetic() throws(Unparsable) -> Bool {
    guard has("((") else { return false }
    // Looking ahead by parentheses alone keeps nested forms from being parsed repeatedly.
    var (end, open) = (index + 2, 1)
    while end < text.endIndex, open > 0 {
      open += text[end] == UInt8(ascii: "(") ? 1 : text[end] == UInt8(ascii: ")") ? -1 : 0
      end += 1
    }
    guard end < text.endIndex, text[end] == UInt8(ascii: ")") else { return false }
    try skipBalanced(from: "(", to: ")")
    return true
  }

  private mutating func skipBalanced(from opener: StaticString, to closer: StaticString, nests: Bool = true)
    throws(Unparsable)
  {
    try descend()
    defer { depth -= 1 }
    var (open, ignored) = (1, Word())
    try expect(opener)
    while open > 0 {
      guard index < text.endIndex else { throw Unparsable() }
      if nests, take(opener) {
        open += 1
      } else if take(closer) {
        open -= 1
      } else {
        try part(of: &ignored, isQuoted: false)
      }
    }
  }
}

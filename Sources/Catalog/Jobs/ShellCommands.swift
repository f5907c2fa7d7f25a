/// The simple commands of a shell script, with their quotes removed. It is exact enough for warnings, but expands
/// nothing and skips here-documents.
struct ShellCommands {
  typealias Word = [UInt8]

  /// The script, or a command substitution in it.
  private struct Level {
    var words: [Word] = []
    var word: Word?
    var isQuoted = false
    var openParentheses = 0
  }

  private(set) var all: [[Word]] = []
  /// The first `&>` or `&>>`, which only bash takes as one operator.
  private(set) var combinedRedirection: String?
  /// Whether an `&` ends a command in the middle of a URL's query.
  private(set) var hasUnquotedQuery = false
  private var rest: ArraySlice<UInt8>
  private var level = Level()
  private var outer: [Level] = []
  /// The delimiters of the here-documents that begin on the next line.
  private var delimiters: [Word] = []
  private var awaitsDelimiter = false

  private static let keywords = Set(
    ["if", "then", "elif", "else", "while", "until", "do", "{", "!"].map { Word($0.utf8) })

  init(_ script: String) {
    rest = Array(script.utf8)[...]
    while let byte = rest.popFirst() { read(byte) }
    endCommand()
  }

  private mutating func read(_ byte: UInt8) {
    switch Unicode.Scalar(byte) {
    case "\\":
      guard let next = rest.popFirst(), next != UInt8(ascii: "\n") else { return }
      append(level.isQuoted && !"$`\"\\".utf8.contains(next) ? [byte, next] : [next])
    case "\"":
      level.isQuoted.toggle()
      append([])
    case "$" where skip("("):
      append([])
      outer.append(level)
      level = Level()
    case _ where level.isQuoted: append([byte])
    case "$" where skip("'"):
      // Bash itself replaces the escapes in $'…'.
      while let next = rest.popFirst(), next != UInt8(ascii: "'") {
        if next == UInt8(ascii: "\\") { _ = rest.popFirst() }
      }
      append([])
    case "'":
      append(take(until: "'"))
      _ = rest.popFirst()
    case "#" where level.word == nil: _ = take(until: "\n")
    case " ", "\t": endWord()
    case "<", ">":
      endWord()
      if byte == UInt8(ascii: "<"), skip("<") { awaitsDelimiter = !skip("<") }
      _ = skip(awaitsDelimiter ? "-" : "&")
    case "&":
      if !skip("&") { noteBackground() }
      endCommand()
    case ";", "|", "`": endCommand()
    case "(":
      endCommand()
      level.openParentheses += 1
    case ")":
      endCommand()
      if level.openParentheses > 0 { level.openParentheses -= 1 } else { level = outer.popLast() ?? level }
    case "\n":
      endCommand()
      skipHereDocuments()
    default: append([byte])
    }
  }

  private mutating func noteBackground() {
    if rest.first == UInt8(ascii: ">") {
      if combinedRedirection == nil { combinedRedirection = rest.starts(with: ">>".utf8) ? "&>>" : "&>" }
    } else if let word = level.word, word.contains(UInt8(ascii: "?")), word.contains(UInt8(ascii: "=")) {
      let name = rest.prefix(while: LiteralVariables.isNameByte)
      if !name.isEmpty, rest.dropFirst(name.count).first == UInt8(ascii: "=") { hasUnquotedQuery = true }
    }
  }

  private mutating func skip(_ character: Unicode.Scalar) -> Bool {
    guard rest.first == UInt8(ascii: character) else { return false }
    rest.removeFirst()
    return true
  }

  private mutating func take(until character: Unicode.Scalar) -> Word {
    let text = rest.prefix { $0 != UInt8(ascii: character) }
    rest.removeFirst(text.count)
    return Word(text)
  }

  private mutating func append(_ bytes: Word) {
    if level.word == nil { level.word = bytes } else { level.word?.append(contentsOf: bytes) }
  }

  private mutating func endWord() {
    guard let word = level.word.take() else { return }
    if awaitsDelimiter {
      delimiters.append(word)
      awaitsDelimiter = false
    } else if !level.words.isEmpty || !Self.keywords.contains(word) {
      level.words.append(word)
    }
  }

  private mutating func endCommand() {
    endWord()
    if !level.words.isEmpty { all.append(level.words) }
    level.words = []
  }

  private mutating func skipHereDocuments() {
    for delimiter in delimiters {
      while !rest.isEmpty {
        let line = take(until: "\n")
        _ = rest.popFirst()
        if line.drop(while: { $0 == UInt8(ascii: "\t") }).elementsEqual(delimiter) { break }
      }
    }
    delimiters = []
  }
}

/// Parses bash's grammar of commands by recursive descent. `ShellParser+Words.swift` reads the tokens.
struct ShellParser {
  typealias Word = ShellCommands.Word
  struct Unparsable: Error {}

  /// The script, or within a here-document, the script up to the end of that.
  var text: ArraySlice<UInt8>
  var index = 0
  /// The offset after the last token.
  var tokenEnd = 0
  /// The here-documents that begin on the next line.
  var documents: [(delimiter: Word, stripsTabs: Bool, expands: Bool)] = []
  var isInBackticks = false
  var depth = 0
  /// How many words such as `a=(x y)` have been read.
  var arrayCount = 0
  var result = ShellCommands()
  /// Whether the status of the current statement decides an `if` or a loop.
  private var isCondition = false
  /// Whether the last command was arithmetic that assigns.
  private var wasCounter = false

  /// Keeps the recursion within a thread's stack.
  static let maximumDepth = 100
  private static let closers: [StaticString] = ["then", "elif", "else", "fi", "do", "done", "esac", "}"]

  init(_ text: [UInt8]) { self.text = text[...] }

  mutating func parse() -> ShellCommands {
    do throws(Unparsable) {
      result.lastStatement = try list()
      if index < text.endIndex { throw Unparsable() }
    } catch {
      result.errorOffset = min(index, text.endIndex)
    }
    return result
  }

  /// Reads statements up to a token that cannot begin one, and returns where the last begins.
  @discardableResult
  mutating func list(isCondition decides: Bool = false) throws(Unparsable) -> Int? {
    let outer = isCondition
    isCondition = isCondition || decides
    defer { isCondition = outer }
    var killed: [Word] = []
    var last: Int?
    while true {
      skipLines()
      if index >= text.endIndex || has(")") || has(";;") || has(";&") || isInBackticks && has("`") { return last }
      if Self.closers.contains(where: { hasKeyword($0) }) { return last }
      let start = index
      last = start
      try statement(killed: &killed)
      let end = tokenEnd
      skipBlanks()
      if has(";"), !has(";;"), !has(";&") {
        index += 1
      } else if take("&") {
        killed = []
        if result.pipelines.last?.bytes == start..<end {
          result.pipelines[result.pipelines.count - 1].isBackground = true
        }
      }
    }
  }

  /// - Parameter killed: the arguments of `kill` in this list, since its last background command.
  private mutating func statement(killed: inout [Word]) throws(Unparsable) {
    result.statementCount += 1
    var isAlone = true
    while true {
      skipBlanks()
      let (start, first, isKill, isWait) = (index, result.all.count, hasKeyword("kill"), hasKeyword("wait"))
      let isPlain = try pipeline()
      let arguments = first < result.all.count ? result.all[first].dropFirst() : []
      if isKill, !arguments.contains(Word("-0".utf8)) { killed += arguments }
      skipBlanks()
      guard take("&&") || take("||") else {
        guard isPlain, !isCondition else { return }
        if isAlone, wasCounter { result.counterEnds.append(tokenEnd) }
        if isWait, arguments.first.map(killed.contains) == true { result.waitsAfterKill.append(start..<tokenEnd) }
        return
      }
      skipLines()
      isAlone = false
    }
  }

  /// Returns whether it is one command, whose status is not inverted.
  private mutating func pipeline() throws(Unparsable) -> Bool {
    var isPlain = true
    while takeKeyword("!") || takeKeyword("time") || !isPlain && takeKeyword("-p") { isPlain = false }
    var stages: [ShellCommands.Stage] = []
    while true {
      skipBlanks()
      let (start, first) = (index, result.all.count)
      let isSimple = try command()
      stages.append(.init(bytes: start..<max(start, tokenEnd), commands: first..<result.all.count, isSimple: isSimple))
      skipBlanks()
      guard !has("||"), take("|") else { break }
      stages[stages.count - 1].pipesErrors = take("&")
      skipLines()
    }
    if stages.count > 1 { result.pipelines.append(.init(stages: stages)) }
    return isPlain && stages.count == 1
  }

  /// Returns whether it is a simple command.
  private mutating func command() throws(Unparsable) -> Bool {
    try descend()
    defer { depth -= 1 }
    let start = index
    var isCounter = false
    if try arithmetic() {
      isCounter = Self.assigns(text[start..<index])
    } else if take("(") {
      try list()
      try expect(")")
    } else if takeKeyword("{") {
      try list()
      try expectKeyword("}")
    } else if takeKeyword("if") {
      try conditional()
    } else if takeKeyword("while") || takeKeyword("until") {
      try list(isCondition: true)
      try loopBody()
    } else if takeKeyword("for") || takeKeyword("select") {
      try forLoop()
    } else if takeKeyword("case") {
      try choice()
    } else if takeKeyword("[[") {
      try test()
    } else if takeKeyword("function") {
      skipBlanks()
      try function(named: try word() ?? [])
    } else if takeKeyword("coproc") {
      skipBlanks()
      _ = try command()
    } else {
      return try simpleCommand()
    }
    var targets: [Word] = []
    repeat { skipBlanks() } while try redirection(&targets)
    wasCounter = isCounter
    return false
  }

  private mutating func simpleCommand() throws(Unparsable) -> Bool {
    var words: [Word] = []
    // Also after an error, for the warnings about the beginning of a long script.
    defer { if !words.isEmpty { result.all.append(words) } }
    let (start, earlierArrays) = (index, arrayCount)
    // The words before the first redirection, and whether any follow it.
    var (leadingCount, leadingEnd, hasLaterWords) = (0, index, false)
    while true {
      skipBlanks()
      if try redirection(&words) { continue }
      guard let next = try word() else { break }
      if words.count == leadingCount {
        (leadingCount, leadingEnd) = (leadingCount + 1, index)
      } else {
        hasLaterWords = true
      }
      words.append(next)
      if has("&"), !has("&&") { noteQuery(in: next) }
    }
    if words.count == 1, has("(") {
      try function(named: words.removeLast())
      return false
    }
    if words.isEmpty { throw Unparsable() }
    // `eval a=(x y)` would be a syntax error behind another word.
    if !hasLaterWords, arrayCount == earlierArrays, Self.loadsCode(words[..<leadingCount]) {
      result.loads.append(start..<leadingEnd)
    }
    wasCounter = words[0].elementsEqual("let".utf8) && Self.assigns(words[words.count - 1][...])
    return true
  }

  private static func loadsCode(_ words: ArraySlice<Word>) -> Bool {
    guard let name = words.first, name.count <= 7, let next = words.dropFirst().first,
      next.first != UInt8(ascii: "-") || next.elementsEqual("--".utf8)
    else { return false }
    switch String(decoding: name, as: UTF8.self) {
    case "builtin", "command": return words.startIndex == 0 && loadsCode(words.dropFirst())
    case "source", ".", "eval": return true
    // These three depend on the function that they are set in.
    case "trap": return words.count > 2 && !["ERR", "DEBUG", "RETURN"].contains { words.contains(Word($0.utf8)) }
    default: return false
    }
  }

  private mutating func noteQuery(in word: Word) {
    guard word.contains(UInt8(ascii: "?")), word.contains(UInt8(ascii: "=")) else { return }
    let name = text[(index + 1)...].prefix(while: \.isNameByte)
    if !name.isEmpty, text[name.endIndex...].first == UInt8(ascii: "=") {
      result.unquotedQuery = result.unquotedQuery ?? word
    }
  }

  private mutating func function(named name: Word) throws(Unparsable) {
    skipBlanks()
    let start = index
    if take("(") {
      skipBlanks()
      if !take(")") { index = start }
    }
    skipLines()
    _ = try command()
    result.functions.insert(name)
    // The last statement gives the function its status, which a caller may test.
    if let end = result.counterEnds.last, end > start, text[end..<tokenEnd].allSatisfy(" \t\n;})".utf8.contains) {
      result.counterEnds.removeLast()
    }
    wasCounter = false
  }

  private mutating func conditional() throws(Unparsable) {
    repeat {
      try list(isCondition: true)
      try expectKeyword("then")
      try list()
    } while takeKeyword("elif")
    if takeKeyword("else") { try list() }
    try expectKeyword("fi")
  }

  private mutating func forLoop() throws(Unparsable) {
    skipBlanks()
    if try !arithmetic() {
      _ = try word()
      skipLines()
      if takeKeyword("in") { repeat { skipBlanks() } while try word() != nil }
    }
    skipBlanks()
    _ = take(";")
    skipLines()
    if hasKeyword("{") { _ = try command() } else { try loopBody() }
  }

  private mutating func loopBody() throws(Unparsable) {
    try expectKeyword("do")
    try list()
    try expectKeyword("done")
  }

  private mutating func choice() throws(Unparsable) {
    skipBlanks()
    _ = try word()
    skipLines()
    try expectKeyword("in")
    while true {
      skipLines()
      if takeKeyword("esac") { return }
      _ = take("(")
      repeat {
        skipBlanks()
        if try word() == nil { throw Unparsable() }
        skipBlanks()
      } while take("|")
      try expect(")")
      try list()
      guard take(";;&") || take(";;") || take(";&") || hasKeyword("esac") else { throw Unparsable() }
    }
  }

  /// Within `[[ … ]]`, the shell's operators are those of the expression or of a pattern.
  private mutating func test() throws(Unparsable) {
    while true {
      skipLines()
      if takeKeyword("]]") { return }
      if try word() != nil { continue }
      guard index < text.endIndex, "|&()<>;".utf8.contains(text[index]) else { throw Unparsable() }
      index += 1
    }
  }

  /// Whether an arithmetic expression changes a variable and compares nothing, so that its value is no verdict.
  private static func assigns(_ expression: ArraySlice<UInt8>) -> Bool {
    func has(_ part: String) -> Bool { expression.contains(part.utf8) }
    return ["++", "--", "="].contains(where: has) && !["==", "<", ">", "!", "&&", "||"].contains(where: has)
  }
}

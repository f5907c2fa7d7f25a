/// Recognizes a shell script that is one plain command, whose program can replace the shell.
enum PlainCommand {
  /// Keywords, and the built-in commands that have no program.
  private static let shellWords: Set<String> = [
    "!", ".", ":", "[[", "{", "alias", "break", "builtin", "case", "cd", "command", "continue", "eval", "exec", "exit",
    "export", "for", "function", "if", "read", "readonly", "return", "set", "shift", "source", "time", "trap", "ulimit",
    "umask", "unset", "until", "wait", "while",
  ]

  /// Returns the script with `exec` before its program, or unchanged if it is anything but one plain command.
  static func withExec(_ script: String) -> String {
    let bytes = Array(script.utf8)
    guard !bytes.starts(with: "#!".utf8), let program = words(of: bytes)?.first(where: { !isAssignment(bytes[$0]) }),
      !shellWords.contains(String(decoding: bytes[program], as: UTF8.self)), !mayBecomeBuiltIn(bytes[program])
    else { return script }
    return String(decoding: bytes[..<program.lowerBound] + "exec ".utf8 + bytes[program.lowerBound...], as: UTF8.self)
  }

  /// An expansion can yield a built-in command such as `.`, which `exec` would not find. A path such as
  /// `$HOME/bin/server` names a program, which must still receive the signals.
  private static func mayBecomeBuiltIn(_ word: ArraySlice<UInt8>) -> Bool {
    let parts = word.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    return [parts[0], parts[parts.count - 1]].allSatisfy { $0.contains(where: "$`})".utf8.contains) }
  }

  private static func isAssignment(_ word: ArraySlice<UInt8>) -> Bool {
    let name = word.prefix { $0 != UInt8(ascii: "=") }.map { Character(Unicode.Scalar($0)) }
    return name.count < word.count && !name.isEmpty && name.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
  }

  /// Returns `nil` if the script has an operator, a second command or an open quote.
  private static func words(of bytes: [UInt8]) -> [Range<Int>]? {
    let text = bytes.map { Unicode.Scalar($0) } + ["\n"]
    var words: [Range<Int>] = []
    var start: Int?
    // What ends each open quote or substitution.
    var closers: [Unicode.Scalar] = []
    var (index, hasEnded) = (0, false)
    while index < text.count {
      defer { index += 1 }
      let (character, previous) = (text[index], index > 0 ? text[index - 1] : " ")
      let isContinuation = character == "\\" && text[index + 1] == "\n"
      if closers.isEmpty {
        if start == nil, character == "#" {
          while text[index + 1] != "\n" { index += 1 }
          continue
        }
        if character == " " || character == "\t" || character == "\n" {
          if let first = start.take() { words.append(first..<index) }
          if character == "\n", !words.isEmpty { hasEnded = true }
          continue
        }
        let isOperator = ";&|()".unicodeScalars.contains(character)
        let isPartOfWord =
          (character == "&" && (previous == ">" || previous == "<")) || (character == "(" && previous == "$")
        if hasEnded || (isOperator && !isPartOfWord) { return nil }
        if start == nil, !isContinuation { start = index }
      }
      switch (closers.last, character) {
      case (character, _): closers.removeLast()
      case ("'", _): break
      case (_, "\\"): index += 1
      case (_, "(") where previous == "$" || closers.last == ")": closers.append(")")
      case (_, "{") where previous == "$": closers.append("}")
      case ("\"", "'"): break
      case (_, "'"), (_, "\""), (_, "`"): closers.append(character)
      default: break
      }
    }
    return closers.isEmpty && start == nil ? words : nil
  }
}

import JSONRPC
import JobFiles
import Supervisor
import Terminal

/// Reads the variables of an `env_file`. A value may be a misplaced secret, so no error quotes one.
struct EnvFile {
  private let name: String
  private var rest: ArraySlice<UInt8>
  private var line = 1

  private static let (newline, blanks) = (UInt8(ascii: "\n"), Array(" \t".utf8))
  private static let escapes: [UInt8: UInt8] = Dictionary(
    uniqueKeysWithValues: zip("nrt\"\\$".utf8, "\n\r\t\"\\$".utf8))

  /// - Parameter path: an absolute one.
  static func read(_ path: String) throws(CommandFailure) -> JSONObject {
    let input = try InputText(path)
    let isUntracked: Bool
    do throws(FileError) { isUntracked = try Git.isUntracked(path) } catch { throw .usage("\(error)") }
    guard !isUntracked else {
      throw .usage(
        "Git does not track \(path), so it may hold secrets, but everyone who can read the definition would see its "
          + "values; commit the file, or store each secret with `secret set` and name it in secret_env")
    }
    return try variables(in: input)
  }

  static func variables(in input: InputText) throws(CommandFailure) -> JSONObject {
    let lines = input.text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
    var parser = EnvFile(name: input.name, rest: Array(lines.joined(separator: "\n").utf8)[...])
    var variables: [VariableName: String] = [:]
    while !parser.rest.isEmpty {
      if let (name, value) = try parser.assignment() { variables[name] = value }
    }
    return JSON.environment(variables).objectValue ?? [:]
  }

  /// Reads up to the end of a line. Returns `nil` for a blank one or a comment.
  private mutating func assignment() throws(CommandFailure) -> (VariableName, String)? {
    if endsLine() { return nil }
    if rest.starts(with: "export".utf8), let next = rest.dropFirst(6).first, Self.blanks.contains(next) {
      rest = rest.dropFirst(6)
      skipBlanks()
    }
    let word = take { $0 != UInt8(ascii: "=") && $0 != Self.newline && !Self.blanks.contains($0) }
    skipBlanks()
    guard rest.popFirst() == UInt8(ascii: "="), let name = try? VariableName(String(decoding: word, as: UTF8.self))
    else {
      throw failure("is not of the form NAME=VALUE")
    }
    let hasGap = rest.first.map(Self.blanks.contains) == true
    skipBlanks()
    let value: [UInt8]
    switch rest.first {
    case UInt8(ascii: "'"), UInt8(ascii: "\""): value = try quotedValue()
    case UInt8(ascii: "#") where hasGap: value = []
    default: value = try plainValue()
    }
    guard endsLine() else { throw failure("has text after the closing quote") }
    return (name, String(decoding: value, as: UTF8.self))
  }

  private mutating func plainValue() throws(CommandFailure) -> [UInt8] {
    var value: [UInt8] = []
    while let byte = rest.first, byte != Self.newline {
      if byte == UInt8(ascii: "#"), value.last.map(Self.blanks.contains) == true { break }
      rest.removeFirst()
      try refuseReference(after: byte)
      value.append(byte)
    }
    while value.last.map(Self.blanks.contains) == true { value.removeLast() }
    return value
  }

  private mutating func quotedValue() throws(CommandFailure) -> [UInt8] {
    let (quote, start) = (rest.removeFirst(), line)
    var value: [UInt8] = []
    while let byte = rest.popFirst() {
      if byte == quote { return value }
      if byte == Self.newline { line += 1 }
      if quote == UInt8(ascii: "\""), byte == UInt8(ascii: "\\"), let escaped = rest.first.flatMap({ Self.escapes[$0] })
      {
        rest.removeFirst()
        value.append(escaped)
        continue
      }
      if quote == UInt8(ascii: "\"") { try refuseReference(after: byte) }
      value.append(byte)
    }
    line = start
    throw failure("opens a quote that is never closed")
  }

  /// Shells and other tools would replace it, so neither reading is safe.
  private func refuseReference(after byte: UInt8) throws(CommandFailure) {
    guard byte == UInt8(ascii: "$"), let next = rest.first.map({ Character(Unicode.Scalar($0)) }),
      next.isASCII && next.isLetter || "_{(".contains(next)
    else { return }
    throw failure("has a $ reference, which is not expanded; write the value out, or put it in single quotes")
  }

  /// Passes over blanks, a comment and the line's end, and returns whether nothing else was left.
  private mutating func endsLine() -> Bool {
    skipBlanks()
    if rest.first == UInt8(ascii: "#") { _ = take { $0 != Self.newline } }
    guard rest.first ?? Self.newline == Self.newline else { return false }
    (rest, line) = (rest.dropFirst(), line + 1)
    return true
  }

  private mutating func skipBlanks() { _ = take(while: Self.blanks.contains) }

  private mutating func take(while isWanted: (UInt8) -> Bool) -> ArraySlice<UInt8> {
    let taken = rest.prefix(while: isWanted)
    rest = rest.dropFirst(taken.count)
    return taken
  }

  private func failure(_ remark: String) -> CommandFailure { .usage("\(name): line \(line) \(remark)") }
}

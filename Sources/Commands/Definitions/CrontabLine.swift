import ExactText
import NodeSettings
import Supervisor
import Terminal

/// A line of a crontab that is neither blank nor a comment (crontab(5)).
enum CrontabLine {
  case variable(name: String, value: String)
  /// `rest` is the command, preceded by a user in a system crontab.
  case entry(fields: [String], rest: Substring)

  /// Why a line cannot become a schedule.
  struct Unconvertible: Error { let reason: String }

  init(_ text: String) {
    if let equals = text.firstIndex(of: "=") {
      let name = trimmed(text[..<equals])
      if !name.isEmpty, !name.contains(where: \.isWhitespace) {
        self = .variable(name: Self.unquoted(name), value: Self.unquoted(trimmed(text[equals...].dropFirst())))
        return
      }
    }
    var rest = text.drop(while: \.isWhitespace)
    let count = rest.first == "@" ? 1 : 5
    let fields = (0..<count).map { _ in Self.takeWord(from: &rest) }
    self = .entry(fields: fields, rest: rest)
  }

  static func takeWord(from text: inout Substring) -> String {
    let word = text.prefix { !$0.isWhitespace }
    text = text[word.endIndex...].drop(while: \.isWhitespace)
    return String(word)
  }

  private static func unquoted(_ text: String) -> String {
    guard text.count >= 2, text.first == text.last, text.first == "\"" || text.first == "'" else { return text }
    return String(text.dropFirst().dropLast())
  }

  /// Returns the expression that fires when cron would.
  static func expression(_ fields: [String]) throws(Unconvertible) -> CronExpression {
    if fields == ["@reboot"] {
      throw Unconvertible(reason: "schedules have no @reboot; keep a program running with `service create`")
    }
    let fields = fields.map { $0 == "*/1" ? "*" : $0 }
    let expression: CronExpression
    do throws(CronExpression.Invalid) { expression = try CronExpression(fields.joined(separator: " ")) } catch {
      throw Unconvertible(reason: error.message)
    }
    if fields.count == 5, fields[2] != "*", fields[4] != "*", fields[2].first == "*" || fields[4].first == "*" {
      throw Unconvertible(
        reason:
          "cron requires both \(fields[2]) and \(fields[4]) to match the day, but a schedule fires if either does;"
          + " test one of them in the command")
    }
    return expression
  }

  /// Returns a script that runs a command in the home directory. An unescaped `%` begins its standard input.
  static func script(_ command: Substring, shell: String) -> String {
    var (line, rest) = (String.UnicodeScalarView(), command.unicodeScalars[...])
    // Debian's cron removes the backslash of `\%` and of `\\`, and keeps any other.
    while let scalar = rest.popFirst(), scalar != "%" {
      let escaped = scalar == "\\" ? rest.popFirst() : nil
      if escaped != "%", escaped != "\\" { line.append(scalar) }
      if let escaped { line.append(escaped) }
    }
    let (start, lines) = ("cd || exit; ", inputLines(rest))
    if lines.isEmpty, shell == "/bin/sh" { return start + String(line) }
    let input = lines.isEmpty ? "exec" : "printf '%s\\n' \(lines.map(shellWord).joined(separator: " ")) |"
    return "\(start)\(input) \(shellWord(shell)) -c \(shellWord(String(line)))"
  }

  /// In the input, a backslash is removed only before `%`, even if it follows another.
  private static func inputLines(_ text: Substring.UnicodeScalarView) -> [String] {
    var lines = [String.UnicodeScalarView()]
    for scalar in text {
      if scalar == "%", lines[lines.count - 1].last != "\\" {
        lines.append(String.UnicodeScalarView())
        continue
      }
      if scalar == "%" { lines[lines.count - 1].removeLast() }
      lines[lines.count - 1].append(scalar)
    }
    if lines.last?.isEmpty == true { lines.removeLast() }
    return lines.map { String($0) }
  }
}

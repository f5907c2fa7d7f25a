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

  /// Returns a script that runs a command in the home directory. An unescaped `%` begins a line of standard input.
  /// - Parameter waitsForAll: whether the job has `wait_for: all`, so that the script need not wait.
  static func script(_ command: Substring, shell: String, waitsForAll: Bool) throws(Unconvertible) -> String {
    var parts = [""]
    var isEscaped = false
    for character in command {
      if character == "%", !isEscaped {
        parts.append("")
      } else {
        if character == "%" { parts[parts.count - 1].removeLast() }
        parts[parts.count - 1].append(character)
      }
      isEscaped = character == "\\" && !isEscaped
    }
    let start = "cd || exit; "
    var line = parts.removeFirst()
    if !waitsForAll { line = try awaitingBackground(line, shell: shell) }
    if parts.last == "" { parts.removeLast() }
    if parts.isEmpty, shell == "/bin/sh" { return start + line }
    let input = parts.isEmpty ? "exec" : "printf '%s\\n' \(parts.map(shellWord).joined(separator: " ")) |"
    return "\(start)\(input) \(shellWord(shell)) -c \(shellWord(line))"
  }

  /// Cron lets background processes run on, but a job kills them when its shell exits. For dash, `command &>FILE` starts
  /// one too. The trap that waits for them does not reach into another shell, and does not survive `exec`.
  private static func awaitingBackground(_ line: String, shell: String) throws(Unconvertible) -> String {
    let rest = ["&&", ">&", "<&", "|&"].reduce(line) { $0.replacing($1, with: " ") }
    guard rest.contains("&") else { return line }
    let refusal = Unconvertible(
      reason: "a job kills the background processes that it leaves; remove the &, or pass --wait-for all")
    if rest.contains(/(?:(?:sh|su|runuser|flock) .*-\w*c|eval) +['"].*& *['"]/) { throw refusal }
    let quotation = /\\.|'[^']*'|"(?:\\.|[^"\\])*"/
    let nested = /(?:^|[ \/;(|])(?:(?:a|ba|da|k|z)?sh|su|runuser|flock) [^'"]*-\w*c +('[^']*'|"(?:\\.|[^"\\])*")/
    for match in rest.matches(of: nested) {
      var inner = match.1.dropFirst().dropLast().replacing("\\\"", with: "\"").replacing(quotation, with: "x")
      if match.0.contains(/(?:ba|z)sh\s/) { inner.replace("&>", with: ">") }
      if inner.contains(/&(?!.*\bwait\b)/) { throw refusal }
    }
    let unquoted = rest.replacing(quotation, with: "x")
    guard unquoted.contains("&") else { return line }
    let isBourne = ["sh", "ash", "dash", "bash", "ksh", "zsh"].contains(shell.split(separator: "/").last ?? "")
    guard isBourne, !unquoted.contains(/&(?!>|.*\bwait\b)(?:[^(]*\)|(?:.*;)? *(?:exec|disown)\b)/) else {
      throw refusal
    }
    return "trap wait EXIT; " + line
  }
}

import Glibc
import Terminal

/// Checks the first word of a crontab's command, where the extra columns of other dialects end up.
enum CrontabCommand {
  private static let shellWords = Set(
    """
    alias builtin case cd command declare echo eval exec exit export for function hash if kill let printf pushd read \
    readonly set setenv shopt source test time trap type ulimit umask unset until wait while
    """.split(separator: " "))

  /// Throws if the command begins with another time field, or with an option of cronie or BSD cron.
  static func refuseOtherDialects(_ command: Substring) throws(CrontabLine.Unconvertible) {
    let word = String(command.prefix { !$0.isWhitespace })
    if word.hasPrefix("-") {
      throw .init(reason: "\(quoted(word)) is an option of another cron, not a command; remove it")
    }
    let numeric = word.lowercased().replacing(
      /(?:sun|mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?)(?:day)?/, with: "0")
    if word == "L" || word.first == "*" || word.first == "?" || numeric.contains(/^[0-9][-0-9,\/*#~l]*$/) {
      throw .init(reason: "\(quoted(word)) looks like a sixth time field; remove the seconds or the year")
    }
  }

  /// Returns the first word if it could be a user's name, and is no command on this machine.
  /// - Parameter path: the crontab's own `PATH`.
  static func possibleUser(in command: Substring, path: String?) -> String? {
    guard let word = command.prefixMatch(of: /(\w[-\w.@]*)\s+[^-\s<>|&;]/)?.1, !shellWords.contains(word) else {
      return nil
    }
    let paths = [path, getenv("PATH").map { String(cString: $0) }, "/usr/bin:/bin:/usr/sbin:/sbin"]
    let directories = paths.compactMap { $0 }.flatMap { $0.split(separator: ":") }
    return directories.contains { access("\($0)/\(word)", X_OK) == 0 } ? nil : String(word)
  }
}

/// A script as strict bash runs it, so that it fails where work was not done, and nowhere else.
package struct StrictScript: Sendable {
  /// The script, rewritten by `GuardedText`. Its first line also installs what `variables` carry.
  package let text: String
  /// The arguments of bash that precede the script.
  package let options: [String]
  /// Whether it may run this program, as described by `LoadedCode`.
  package let loadsCode: Bool
  private let errorTrap: String?

  private static let trapVariable = "HERO_ON_ERROR"
  private static let functionsVariable = "HERO_FUNCTIONS"

  package init(_ script: String) {
    let source = GuardedText.withUnixLines(Array(script.utf8))
    let commands = ShellCommands(source)
    let hasOwnTrap = commands.all.contains { $0[0].elementsEqual("trap".utf8) && $0.contains(Array("ERR".utf8)) }
    loadsCode = !commands.loads.isEmpty
    // A single command needs no name.
    let namesFailure = !hasOwnTrap && (commands.statementCount > 1 || !commands.pipelines.isEmpty || loadsCode)
    // With -E, functions inherit the trap. So do subshells, where a script's own trap would run a second time.
    options = [namesFailure ? "-Eeo" : "-eo", "pipefail", "-O", "inherit_errexit"]
    let spans = commands.pipelines.map(\.bytes) + commands.waitsAfterKill
    errorTrap = namesFailure ? ErrorTrap.action(quoting: spans, in: source) : nil
    var start = namesFailure ? "trap \"$\(Self.trapVariable)\" ERR; unset \(Self.trapVariable); " : ""
    if loadsCode { start += "eval \"$\(Self.functionsVariable)\"; unset \(Self.functionsVariable); " }
    text = start + String(decoding: GuardedText(source, commands).bytes, as: UTF8.self)
  }

  /// Returns what `text` needs in its environment, as `NAME=value`.
  /// - Parameter program: the path of this program.
  package func variables(program: String) -> [String] {
    (errorTrap.map { ["\(Self.trapVariable)=\($0)"] } ?? [])
      + (loadsCode ? ["\(Self.functionsVariable)=\(LoadedCode.functions(program: program))"] : [])
  }

  /// Whether an entry of an environment is among the `variables` of some script.
  package static func isVariable(_ entry: String) -> Bool {
    [trapVariable, functionsVariable].contains { entry.utf8.starts(with: "\($0)=".utf8) }
  }

  /// Moves the trap's line from the end of a script's errors to their start, since summaries take the last line for the
  /// cause.
  package static func withCauseLast(_ errors: String) -> String {
    guard let end = errors.utf8.lastIndex(of: UInt8(ascii: "\n")), case let note = errors.utf8[end...].dropFirst(),
      note.contains(" failed with status ".utf8), note.contains("; if that is expected, ".utf8)
    else { return errors }
    return "\(Substring(note))\n\(errors[..<end])"
  }

  /// Why a script would not do what it appears to. It continues the name of the script's field.
  package static func refusal(of script: String) -> String? {
    guard script.utf8.contains(where: { $0 == UInt8(ascii: "|") || $0 == UInt8(ascii: "?") }) else { return nil }
    let source = GuardedText.withUnixLines(Array(script.utf8))
    let commands = ShellCommands(source)
    if let word = commands.unquotedQuery, word.contains("://".utf8) {
      return "has a URL that an unquoted & cuts short, which runs its command in the background; put the URL in quotes"
    }
    guard let offset = commands.errorOffset else { return nil }
    // Only the line with the error and later ones can hide a pipeline. Bash itself reports other syntax errors.
    let lineStart = source[..<offset].lastIndex(of: UInt8(ascii: "\n")) ?? 0
    let stages = source[lineStart...].split(separator: UInt8(ascii: "|")).dropFirst()
    let hasReader = stages.contains { stage in
      ["head", "grep"].contains { stage.drop { $0 <= UInt8(ascii: " ") }.starts(with: $0.utf8) }
    }
    guard hasReader else { return nil }
    let line = source[..<offset].count { $0 == UInt8(ascii: "\n") } + 1
    return "cannot be parsed at line \(line), so its pipelines into head or grep could fail at random; "
      + "correct that line, or begin the script with #!/bin/sh"
  }
}

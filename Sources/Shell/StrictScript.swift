/// A script as strict bash runs it, so that it fails where work was not done, and nowhere else.
///
/// Under `pipefail`, `du | sort | head` would fail at random, and `if cat big | grep -q x` would be false, because the
/// reader's exit kills the writer. Such writers are wrapped to forgive exactly that. Every line keeps its number.
package struct StrictScript {
  package let text: String
  /// A variable that `text` needs in its environment, as `NAME=value`.
  package let variable: String?
  /// The arguments of bash that precede the script.
  package let options: [String]

  private static let trapVariable = "HERO_ON_ERROR"
  /// `STAGE || …` would turn `errexit` off within the stage, and a built-in's SIGPIPE would kill the test too. In the
  /// background, bash runs this trap only for parentheses. Without the braces, it would miscount the later lines.
  private static let forgiveness = "{ ( trap 'exit $(($?==141?0:$?))' EXIT; "
  /// Keeps the variable far below the limit of execve(2).
  private static let maximumQuotedLines = 100

  package init(_ script: String) {
    let source = Self.withUnixLines(Array(script.utf8))
    let commands = ShellCommands(source)
    let hasOwnTrap = commands.all.contains { $0[0].elementsEqual("trap".utf8) && $0.contains(Array("ERR".utf8)) }
    var insertions = commands.counterEnds.map { (offset: $0, text: " || :") }
    for stages in commands.pipelines { insertions += Self.wrappers(of: stages, in: commands, source) }
    // A single command needs no name.
    let namesFailure = !hasOwnTrap && (commands.statementCount > 1 || !commands.pipelines.isEmpty)
    // With -E, functions inherit the trap. So do subshells, where a script's own trap would run a second time.
    options = [namesFailure ? "-Eeo" : "-eo", "pipefail", "-O", "inherit_errexit"]
    variable = namesFailure ? "\(Self.trapVariable)=\(Self.trap(quoting: commands.pipelines, in: source))" : nil
    var result = namesFailure ? Array("trap \"$\(Self.trapVariable)\" ERR; unset \(Self.trapVariable); ".utf8) : []
    var copied = 0
    // The sort is stable, and what is inserted at one offset nests in either order.
    for (offset, addition) in insertions.sorted(by: { $0.offset < $1.offset }) {
      result += source[copied..<offset]
      result += addition.utf8
      copied = offset
    }
    text = String(decoding: result + source[copied...], as: UTF8.self)
  }

  /// Whether an entry of an environment is the `variable` of some script.
  package static func isVariable(_ entry: String) -> Bool { entry.utf8.starts(with: "\(trapVariable)=".utf8) }

  /// Moves the trap's line from the end of a script's errors to their start, since summaries take the last line for the
  /// cause.
  package static func withCauseLast(_ errors: String) -> String {
    guard let end = errors.utf8.lastIndex(of: UInt8(ascii: "\n")), case let note = errors.utf8[end...].dropFirst(),
      note.starts(with: "line ".utf8), note.contains("; if that is expected, ".utf8)
    else { return errors }
    return "\(Substring(note))\n\(errors[..<end])"
  }

  private static func wrappers(of stages: [ShellCommands.Stage], in commands: ShellCommands, _ source: [UInt8])
    -> [(offset: Int, text: String)]
  {
    let reader = stages.indices.dropFirst().last { commands.leavesEarly(stages[$0]) } ?? 0
    let isEndless = stages[..<reader].contains(where: commands.isEndless)
    var insertions: [(offset: Int, text: String)] = []
    for (index, stage) in stages.enumerated().dropLast() {
      guard index < reader || commands.program(of: stage)?.elementsEqual("yes".utf8) == true else { continue }
      let (start, end) = (stage.bytes.lowerBound, stage.bytes.upperBound)
      if commands.isKilledBySignal(stage) {
        insertions += [(start, forgiveness + "( "), (end, " ) ); }")]
      } else {
        // cat dies of SIGPIPE before the stage can see a closed pipe, and its status outranks the stage's.
        let pipe = stage.pipesErrors ? "|&" : "|"
        insertions += [(start, forgiveness + "set -o pipefail; ( "), (end, " ) \(pipe) /bin/cat ); }")]
      }
      // With -p, tee completes its files after its reader has left.
      if !isEndless, source[stage.bytes].starts(with: "tee ".utf8) { insertions.append((start + 3, " -p")) }
    }
    return insertions
  }

  /// Converts a script in which every line ends with CRLF.
  private static func withUnixLines(_ script: [UInt8]) -> [UInt8] {
    let lines = script.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    guard lines.count > 1, lines.dropLast().allSatisfy({ $0.last == UInt8(ascii: "\r") }) else { return script }
    return Array((lines.dropLast().map { $0.dropLast() } + lines.suffix(1)).joined(separator: [UInt8(ascii: "\n")]))
  }

  /// Why a script would not do what it appears to. It continues the name of the script's field.
  package static func refusal(of script: String) -> String? {
    guard script.utf8.contains(where: { $0 == UInt8(ascii: "|") || $0 == UInt8(ascii: "?") }) else { return nil }
    let source = withUnixLines(Array(script.utf8))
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

  /// The trap for `ERR`, which names the command that ends the script. Bash knows only the last stage of a pipeline, and
  /// only as it was wrapped, so the trap has the lines of pipelines as they were written.
  private static func trap(quoting pipelines: [[ShellCommands.Stage]], in source: [UInt8]) -> String {
    let newline = UInt8(ascii: "\n")
    var (cases, quoted, line, counted) = ("", Set<Int>(), 1, 0)
    let spans = pipelines.map { $0[0].bytes.lowerBound..<$0[$0.count - 1].bytes.upperBound }
    for span in spans.sorted(by: { $0.lowerBound < $1.lowerBound }) where quoted.count < maximumQuotedLines {
      line += source[counted..<span.lowerBound].count { $0 == newline }
      counted = span.lowerBound
      guard quoted.insert(line).inserted else { continue }
      let start = source[..<span.lowerBound].lastIndex(of: newline).map { $0 + 1 } ?? 0
      let end = source[span.upperBound...].firstIndex(of: newline) ?? source.count
      let words = source[start..<end].prefix(200).split { $0 <= UInt8(ascii: " ") }.joined(separator: [0x20])
      let text = String(decoding: Array(words), as: UTF8.self).split(separator: "'", omittingEmptySubsequences: false)
      let last = line + source[span].count { $0 == newline }
      cases += "((hero_line < \(line) || hero_line > \(last))) || hero_command='\(text.joined(separator: #"'\''"#))'; "
    }
    // `LINENO` is that of the failed command only on the trap's first line.
    return #"""
      { hero_status=$? hero_all=${PIPESTATUS[*]} hero_line=$LINENO hero_command=${BASH_COMMAND%%$'\n'*}; \#
      case $BASH_SUBSHELL$- in 0*e*) set +x;; *) hero_line=;; esac; } 2>/dev/null
      if [[ $hero_line ]]; then
        [[ $hero_all != *' '* || $hero_command == [\(\[][\(\[]* ]] || hero_status=$hero_all
        if [[ ${BASH_SOURCE:-$0} != "$0" ]]; then hero_line+=" of $BASH_SOURCE"
        elif [[ $hero_status == *' '* || $hero_command == *141*EXIT* ]]; then \#(cases):; fi
        hero_advice='add `|| true`'
        [[ $hero_status != *'141 '* ]] || hero_advice='write `set +o pipefail` before it, since its reader left early'
        printf 'line %s: `%.200s` failed with status %s; if that is expected, %s\n' \
          "$hero_line" "$hero_command" "${hero_status// / | }" "$hero_advice" >&2
      fi
      """#
  }
}

/// Rewrites shell code so that `errexit` and `pipefail` fail it only where work was not done. Every line keeps its number.
///
/// Under `pipefail`, `du | sort | head` would fail at random, and `if cat big | grep -q x` would be false, because the
/// reader's exit kills the writer. Such writers are wrapped to forgive exactly that.
struct GuardedText {
  /// Each wrapper that can be named as the failed command contains this.
  static let marker = "?0:$?"
  private static let exitUnlessCutOff = "exit $(($?==141\(marker)))"

  private let source: [UInt8]
  private let commands: ShellCommands
  /// In the order in which those at one offset must appear.
  private var edits: [(bytes: Range<Int>, text: String)] = []

  /// - Parameter sourceVariable: replaces `BASH_SOURCE`, in code that bash reads from a copy of its file.
  init(_ source: [UInt8], _ commands: ShellCommands, sourceVariable: String? = nil) {
    (self.source, self.commands) = (source, commands)
    for load in commands.loads { insert(LoadedCode.closer, at: load.upperBound) }
    for end in commands.counterEnds { insert(" || :", at: end) }
    for wait in commands.waitsAfterKill { insert(" || (exit $(($?>128\(Self.marker))))", at: wait.upperBound) }
    for pipeline in commands.pipelines { wrapWriters(of: pipeline) }
    for load in commands.loads { insert(LoadedCode.opener, at: load.lowerBound) }
    if let sourceVariable { edits += commands.sourceReferences.map { ($0, sourceVariable) } }
  }

  var bytes: [UInt8] {
    var (result, copied) = ([UInt8](), 0)
    // The sort is stable.
    for (bytes, text) in edits.sorted(by: { $0.bytes.lowerBound < $1.bytes.lowerBound }) {
      result += source[copied..<bytes.lowerBound]
      result += text.utf8
      copied = bytes.upperBound
    }
    return result + source[copied...]
  }

  private mutating func insert(_ text: String, at offset: Int) { edits.append((offset..<offset, text)) }

  private mutating func wrapWriters(of pipeline: ShellCommands.Pipeline) {
    let stages = pipeline.stages
    // In the background, a wrapper would take the `kill %1` that is meant for a server, so a mere doubt gets none.
    let reader = stages.indices.dropFirst().last { commands.leavesEarly(stages[$0]) ?? !pipeline.isBackground } ?? 0
    let isEndless = stages[..<reader].contains(where: commands.isEndless)
    for (index, stage) in stages.enumerated().dropLast() {
      // In a nested subshell, `jobs` would list nothing.
      guard index < reader || commands.runs("yes", in: stage), !commands.runs("jobs", in: stage) else { continue }
      let (opener, closer) = wrapper(of: stage)
      insert(opener, at: stage.bytes.lowerBound)
      // With -p, tee completes its files after its reader has left.
      if !isEndless, source[stage.bytes].starts(with: "tee ".utf8) { insert(" -p", at: stage.bytes.lowerBound + 3) }
      insert(closer, at: stage.bytes.upperBound)
    }
  }

  /// The stage gets its own subshell, since a built-in's SIGPIPE would kill the test too. Without the braces, bash would
  /// miscount the later lines.
  private func wrapper(of stage: ShellCommands.Stage) -> (opener: String, closer: String) {
    if stage.commands.count == 1, commands.isKilledBySignal(stage) {
      return ("{ ( ", " ) || \(Self.exitUnlessCutOff); }")
    }
    // `||` would turn `errexit` off within the stage. In the background, bash runs this trap only for parentheses.
    let opener = "{ ( trap '\(Self.exitUnlessCutOff)' EXIT; "
    if commands.isKilledBySignal(stage) { return (opener + "( ", " ) ); }") }
    // cat dies of SIGPIPE before the stage can see a closed pipe, and its status outranks the stage's. It must still pass
    // on what the stage writes while the job is being stopped.
    let relay = "{ trap '' HUP INT QUIT TERM; exec /bin/cat; }"
    return (opener + "set -o pipefail; ( ", " ) \(stage.pipesErrors ? "|&" : "|") \(relay) ); }")
  }

  /// Converts a script in which every line ends with CRLF.
  static func withUnixLines(_ script: [UInt8]) -> [UInt8] {
    guard script.contains(UInt8(ascii: "\r")) else { return script }
    let lines = script.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    guard lines.count > 1, lines.dropLast().allSatisfy({ $0.last == UInt8(ascii: "\r") }) else { return script }
    return Array((lines.dropLast().map { $0.dropLast() } + lines.suffix(1)).joined(separator: [UInt8(ascii: "\n")]))
  }
}

/// Returns a word of the shell that stands for exactly this text.
package func shellQuoted(_ text: String) -> String {
  let parts = text.utf8.split(separator: UInt8(ascii: "'"), omittingEmptySubsequences: false)
  return "'\(parts.map { String(decoding: $0, as: UTF8.self) }.joined(separator: #"'\''"#))'"
}

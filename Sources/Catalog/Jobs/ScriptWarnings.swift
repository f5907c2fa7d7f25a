import ExactText
import JSONRPC
import JobFiles
import JobModel
import Shell

/// Finds what would make a job's script do something else than it appears to, without making it fail.
package enum ScriptWarnings {
  private static let maximumWarnings = 20
  /// The event loop searches this much of a script for `&`. Beyond it, the job reports the processes that it leaves.
  private static let backgroundSearchBytes = 32_768
  private static let workspace = "HERO_WORKSPACE"
  private static let wordSeparators = Set(" \t\n\"'`<>=;|&(),".utf8)
  private static let variableMarks = Set("${}".utf8)

  /// - Parameters:
  ///   - inputs: what the script may call the files that are sent to the job.
  ///   - hasCode: whether the job's runner has code. It is called only if a warning depends on that.
  package static func about(_ job: JSONObject, inputs: [String] = [], hasCode: (JSONObject) -> Bool = { _ in false })
    -> [String]
  {
    [unintendedBackground(in: job), fileOutsideWorkspace(in: job, inputs: inputs, hasCode)].compactMap(\.self)
  }

  package static func about(_ job: Job) -> [String] {
    guard job.options?.directory != nil || mayStartBackground(job.payload) else { return [] }
    var fields = JSONObject(members: job.statedOptions.members)
    fields["executor"] = .string(job.executor.rawValue)
    fields["payload"] = .string(job.payload)
    return about(fields)
  }

  /// Begins each warning with the path of its job.
  /// - Parameter defaults: the fields of the steps that do not set them.
  package static func about(
    _ graph: JobGraph, over defaults: JSONObject = [:], inputs: [String] = [],
    hasCode: (JSONObject) -> Bool = { _ in false }
  ) -> [String] {
    switch graph {
    case .array: return []
    case .job(let fields): return about(fields, hasCode: hasCode).map { "job: \($0)" }
    case .pipeline(let steps):
      let found = steps.flatMap { step -> [String] in
        let names = inputs + step.inputs.map(RelativePath.ofInput) + step.sources.flatMap { results(in: $0.directory) }
        return about(defaults.overridden(by: step.fields), inputs: names, hasCode: hasCode).map {
          "steps.\(step.name): \($0)"
        }
      }
      return Array(found.prefix(maximumWarnings))
    }
  }

  /// An `&` that starts a command in the background, although it looks like a part of a redirection or a URL.
  private static func unintendedBackground(in job: JSONObject) -> String? {
    guard (job["executor"]?.stringValue ?? "shell").isExactly("shell"), let whole = job["payload"]?.stringValue,
      mayStartBackground(whole)
    else { return nil }
    let script = String(decoding: whole.utf8.prefix(backgroundSearchBytes), as: UTF8.self)
    let shell = interpreter(of: script) ?? (job["strict"] == .bool(false) ? "sh" : "bash")
    guard ["sh", "dash", "bash"].containsExactly(shell) else { return nil }
    let commands = ShellCommands(script)
    if let written = commands.combinedRedirection, !shell.isExactly("bash"), job["strict"] != .bool(true) {
      return "sh reads \(written) as &, so the command before it runs in the background and its output is not "
        + "redirected; write \(written.dropFirst())FILE 2>&1, or begin the script with #!/bin/bash"
    }
    let isRefused =
      interpreter(of: script) == nil && job["strict"] != .bool(false) && StrictScript.refusal(of: script) != nil
    guard commands.unquotedQuery != nil, !isRefused else { return nil }
    return "an unquoted & cuts a URL short and runs its command in the background; put the URL in quotes"
  }

  /// Spares most scripts the parser.
  private static func mayStartBackground(_ script: String) -> Bool {
    var (previous, hasQuery) = (0 as UInt8, false)
    for byte in script.utf8.prefix(backgroundSearchBytes) {
      if previous == UInt8(ascii: "&"), byte == UInt8(ascii: ">") || hasQuery && byte.isNameByte {
        return true
      }
      if byte == UInt8(ascii: "?") { hasQuery = true } else if byte == UInt8(ascii: "\n") { hasQuery = false }
      previous = byte
    }
    return false
  }

  /// The name of the program that a script's `#!` line starts, also through `env`.
  private static func interpreter(of script: String) -> String? {
    guard script.utf8.starts(with: "#!".utf8) else { return nil }
    let line = script.utf8.dropFirst(2).prefix(256).prefix { $0 != UInt8(ascii: "\n") }
    let names = line.split { $0 <= UInt8(ascii: " ") }
      .filter { $0.first != UInt8(ascii: "-") && !$0.contains(UInt8(ascii: "=")) }
      .map { String(decoding: $0, as: UTF8.self).fields(separatedBy: "/").last ?? "" }
    return names.first { !$0.isExactly("env") } ?? "sh"
  }

  /// With `directory` or a runner's code, a relative path no longer leads to the job's inputs and artifacts.
  private static func fileOutsideWorkspace(in job: JSONObject, inputs: [String], _ hasCode: (JSONObject) -> Bool)
    -> String?
  {
    let sources: [String] = (job["input_from"]?.objectValue?.keys ?? []).flatMap { results(in: $0) }
    let names = inputs + sources + (job["artifacts"]?.strings ?? [])
    if names.isEmpty { return nil }
    let texts = [job["payload"]?.stringValue ?? ""] + (job["args"]?.strings ?? [])
    // The first components of the paths that begin in the workspace, and all other paths.
    var (inside, others) = (Set<ExactText>(), Set<[ExactText]>())
    for word in texts.flatMap({ $0.utf8.split(whereSeparator: wordSeparators.contains) }) {
      let path = components(of: word)
      if path.first != ExactText(workspace) {
        others.formUnion((1...4).map { Array(path.prefix($0)) })
      } else if path.count > 1 {
        inside.insert(path[1])
      } else {
        // The script may enter the workspace, or copy files there.
        return nil
      }
    }
    for name in names {
      let path = components(of: name[...].utf8)
      guard let first = path.first, !inside.contains(first), others.contains(path) else { continue }
      guard let directory = job["directory"]?.stringValue ?? (hasCode(job) ? "its runner's code" : nil) else { break }
      return "the job starts in \(directory), but its inputs and artifacts stay in its workspace; "
        + "write $\(workspace)/\(name) instead of \(name)"
    }
    return nil
  }

  /// The paths by which a script reads a source of `input_from`, which may be an array.
  private static func results(in directory: String) -> [String] {
    ["stdout", "artifacts", "result"].flatMap { ["\(directory)/\($0)", "\(directory).*/\($0)"] }
  }

  /// Reduces a variable to its name, so that `$A`, `${A}` and Python's `os.environ["A"]` are alike.
  private static func components(of path: Substring.UTF8View) -> [ExactText] {
    let plain = String(decoding: path.filter { !variableMarks.contains($0) }, as: UTF8.self)
    let parts = plain.fields(separatedBy: "/").filter { !$0.isExactly(".") }
    return (plain.utf8.first == UInt8(ascii: "/") ? ["/"] + parts : parts).map { ExactText($0) }
  }
}

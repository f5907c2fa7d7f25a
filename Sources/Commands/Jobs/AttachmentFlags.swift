import ArgumentParser
import JSONRPC
import JobFiles
import Terminal

/// The arguments, artifacts and secrets of a job or a schedule.
struct AttachmentFlags: ParsableArguments {
  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp("Pass an argument to the job as it is; may be repeated.", valueName: "value"))
  var arg: [String] = []
  @Option(
    help: ArgumentHelp(
      "Collect this file, directory or quoted pattern when the job ends; may be repeated.", valueName: "path"))
  var artifact: [String] = []
  @Option(help: ArgumentHelp("Set a variable to one of the runner's secrets; may be repeated.", valueName: "var=name"))
  var secretEnv: [String] = []

  func add(to job: inout JSONObject) throws(CommandFailure) {
    for path in artifact {
      let short = RelativePath.normalized(path)
      do throws(FileError) { try RelativePath.check(short.isEmpty ? path : short) } catch {
        throw .usage("--artifact: \(error)")
      }
    }
    if !arg.isEmpty { job["args"] = JSON(strings: arg) }
    if !artifact.isEmpty { job["artifacts"] = JSON(strings: artifact) }
    try job.add(secretEnv, to: "secret_env", flag: "--secret-env", form: "VAR=NAME")
  }
}

/// The files that a job starts with.
struct InputFlags: ParsableArguments {
  @Option(
    help: ArgumentHelp("Copy a file or directory into the job's workspace; may be repeated.", valueName: "path"),
    completion: .file())
  var input: [String] = []
  @Option(
    help: ArgumentHelp(
      "Leave matches, such as .git or '*.o', out of the inputs; may be repeated.", valueName: "pattern"))
  var exclude: [String] = []
  @Option(
    help: ArgumentHelp("Send this file to the job's standard input; - sends this command's.", valueName: "file"),
    completion: .file())
  var stdin: String?
  @Option(
    help: ArgumentHelp(
      "Wait for a job, and provide NAME/stdout, NAME/artifacts/ and a task's NAME/result, or NAME.*/ for an array or pipeline; may be repeated.",
      valueName: "name=job"))
  var inputFrom: [String] = []

  var isEmpty: Bool { input.isEmpty && exclude.isEmpty && stdin == nil && inputFrom.isEmpty }
  /// The paths of `--input` in the workspace.
  var paths: [String] { input.map(RelativePath.ofInput) }

  func add(to job: inout JSONObject) throws(CommandFailure) {
    try job.add(inputFrom, to: "input_from", flag: "--input-from", form: "NAME=JOB")
  }
}

extension JobFields {
  /// Uploads `--input` and `--stdin`.
  func upload(into job: inout NewJob, on node: NodeConnection) async throws(CommandFailure) {
    try await node.upload(inputs: files.input, excluding: files.exclude, stdin: files.stdin, into: &job.fields)
  }
}

extension JSONObject {
  mutating func add(_ pairs: [String], to field: String, flag: String, form: String) throws(CommandFailure) {
    if pairs.isEmpty { return }
    var (object, seen) = (self[field]?.objectValue ?? [:], Set<[UInt8]>())
    for text in pairs {
      let parts = text.utf8.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false).map {
        String(decoding: $0, as: UTF8.self)
      }
      guard parts.count == 2, !parts.contains("") else {
        throw .usage("\(flag): expected \(form), got \(quoted(text))")
      }
      guard seen.insert(Array(parts[0].utf8)).inserted else {
        throw .usage("\(flag): \(quoted(parts[0])) is given twice")
      }
      object[parts[0]] = .string(parts[1])
    }
    self[field] = .object(object)
  }
}

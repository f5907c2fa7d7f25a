import ArgumentParser
import Configuration
import ExactText
import JSONRPC
import Supervisor
import Terminal

/// The options with which `job run` and `job submit` make several jobs.
struct GroupOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("Make a job for each HERO_INDEX, such as 1-200, 0-90:10 or 3,7-9.", valueName: "ranges"))
  var array: String?

  @Option(
    help: ArgumentHelp("Make a job for each line, in HERO_ITEM; - reads standard input.", valueName: "file"),
    completion: .file())
  var eachLine: String?

  @Option(
    help: ArgumentHelp(
      "Make a job for each file that matches the quoted pattern, and send it that file, named in HERO_ITEM; may be repeated.",
      valueName: "pattern"), completion: .file())
  var eachFile: [String] = []

  @Flag(help: "With --each-line: items end with NUL instead of a newline, as from find -print0.") var null = false
  @Flag(help: "With --each-line or --each-file: succeed without a job if the list is empty.") var allowEmpty = false

  @Option(
    help: ArgumentHelp("Make a job for each step of a YAML file. Job options are the defaults.", valueName: "file"),
    completion: .file())
  var pipeline: String?

  func check(_ fields: JobFields) throws {
    let count = [array, eachLine, eachFile.first, pipeline].count { $0 != nil }
    if count > 1 { throw ValidationError("pass only one of --array, --each-line, --each-file and --pipeline") }
    if eachLine == nil, null { throw ValidationError("--null needs --each-line") }
    if eachLine == nil, eachFile.isEmpty, allowEmpty {
      throw ValidationError("--allow-empty needs --each-line or --each-file")
    }
    if !fields.files.exclude.isEmpty, fields.files.input.isEmpty, eachFile.isEmpty, pipeline == nil {
      throw ValidationError("--exclude needs --input, --each-file or --pipeline")
    }
    if count == 1, fields.flags.unique != nil {
      throw ValidationError("--unique would admit only one of the jobs; use --id to prevent a repeat")
    }
    if eachLine == "-" || pipeline == "-", fields.payload == "-" || fields.files.stdin == "-" {
      throw ValidationError("only one argument can read standard input")
    }
    if pipeline != nil, fields.files.stdin == "-" { throw ValidationError("with --pipeline, --stdin needs a file") }
    guard pipeline != nil else { return try fields.requirePayload() }
    if fields.payload != nil || fields.flags.file != nil { throw ValidationError("--pipeline takes no payload") }
  }

  /// Builds the jobs and uploads their files. Returns `nil` if the command is about a single job.
  func group(_ fields: JobFields, _ client: ClientOptions) async throws(CommandFailure) -> JobGroup? {
    let steps = try pipeline.map { (path) throws(CommandFailure) in try Pipeline(path) }
    let files = try FileItems(eachFile, excluding: fields.files.exclude, allowsEmpty: allowEmpty)
    let items = try eachFile.isEmpty ? self.items() : files.items
    guard steps != nil || items != nil else { return nil }
    let prefix = fields.id ?? "\(steps == nil ? "array" : "pipeline")-\([UInt8].random(count: 8).hexadecimal)"
    let run = JobGraph.Run(prefix: prefix, context: fields.flags.contextID)
    let node = try NodeConnection.open(client)
    var template = try fields.job()
    if steps == nil { try await node.completeRunner(of: &template.fields) }
    let sample = steps?.firstStep(without: template.offsets.map(\.field)) ?? items?.first.map { "\($0.0)" }
    if fields.id != nil, let sample, let notice = await template.adoptTimes(of: run.id(of: sample), on: node) {
      StandardStreams.error(notice)
    }
    if items?.isEmpty == false { try await fields.upload(into: &template, on: node) }
    let graph = try await steps?.graph(over: template, fields, on: node)
    var members = (graph ?? .array(items ?? [])).expanded(as: run, over: template.fields)
    let uploads = try await node.upload(
      each: files.paths, beside: fields.files, runner: template.fields["runner"]?.stringValue ?? "")
    for (index, id) in uploads.enumerated() { members[index].template["inputs"] = .string(id) }
    return JobGroup(
      node: node, run: run, mayExist: fields.id != nil, pipelineFile: steps?.file.name,
      members: members)
  }

  private func items() throws(CommandFailure) -> [(number: Int, text: String)]? {
    if let array { return try Self.indices(array).map { ($0, "\($0)") } }
    guard let eachLine else { return nil }
    let list = try ItemList(eachLine, isNULSeparated: null)
    guard allowEmpty || !list.items.isEmpty else {
      throw .usage("--each-line: \(list.name) has no items; pass --allow-empty to accept that")
    }
    return list.items
  }

  private static func indices(_ text: String) throws(CommandFailure) -> [Int] {
    func number(_ text: Substring?) -> Int? { text.flatMap { UInt32(trimmed($0)) }.map { Int($0) } }
    var indices: [Int] = []
    for range in text.split(separator: ",", omittingEmptySubsequences: false) {
      let parts = range.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
      let ends = parts[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
      guard let first = number(ends.first), let last = number(ends.last), first <= last, parts.count <= ends.count,
        let step = parts.count == 2 ? number(parts[1]) : 1, step > 0
      else { throw .usage("--array: expected ascending ranges such as 1-200, 0-90:10 or 3,7-9, got \(quoted(text))") }
      guard indices.count + (last - first) / step < ItemList.maximumItems else {
        throw .usage("--array: an array may have at most \(ItemList.maximumItems) jobs")
      }
      indices += stride(from: first, through: last, by: step)
    }
    guard Set(indices).count == indices.count else { throw .usage("--array: the ranges \(quoted(text)) overlap") }
    return indices
  }
}

import ArgumentParser
import ExactText
import JSONRPC
import NodeSettings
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

  @Flag(help: "Make a job for each node with the labels and resources. Exits with 1 if one is down or drained.")
  var eachNode = false

  @Flag(help: "With --each-line: items end with NUL instead of a newline, as from find -print0.") var null = false
  @Flag(help: "With --each-line or --each-file: succeed without a job if the list is empty.") var allowEmpty = false

  @Option(
    help: ArgumentHelp("Make a job for each step of a YAML file. Job options are the defaults.", valueName: "file"),
    completion: .file())
  var pipeline: String?

  @Option(help: ArgumentHelp("Run a stored template.", valueName: "name"), completion: .templateName)
  var template: String?
  @Option(
    help: ArgumentHelp("With --template: set a parameter; may be repeated.", valueName: "name=value"),
    completion: .templateParameter)
  var param: [String] = []
  @Option(
    help: ArgumentHelp(
      "With --template: the date or time that the run gets in HERO_DATE and HERO_SCHEDULED_AT.", valueName: "time"))
  var scheduledAt: String?

  @Flag(help: "Keep the completed, unchanged steps of the run whose id follows or is in --id, and rerun the rest.")
  var resume = false
  @Option(
    help: ArgumentHelp(
      "With --resume: also rerun this step and its dependents, even if they completed; may be repeated.",
      valueName: "step"))
  var from: [String] = []
  @Flag(help: "With --resume: also keep the steps that completed under another release of their runner.")
  var keepCompleted = false
  @Flag(help: "With --resume: print what would be kept, run and discarded, and change no job.") var dryRun = false
  @Flag(help: "With --resume: rerun steps that have or may have completed without asking.") var yes = false

  /// Whether `--stdin -` is not allowed.
  var takesNoInput: Bool { pipeline != nil || template != nil }

  func check(_ fields: JobFields) throws {
    let count = [array, eachLine, eachFile.first, pipeline, template].count { $0 != nil }
    if count > 1 {
      throw ValidationError("pass only one of --array, --each-line, --each-file, --pipeline and --template")
    }
    if eachNode, count > 0 {
      throw ValidationError("--each-node cannot be combined with an array, a pipeline or a template")
    }
    if template == nil, !param.isEmpty { throw ValidationError("--param needs --template") }
    if template == nil, scheduledAt != nil {
      throw ValidationError("--scheduled-at needs --template; otherwise pass --env HERO_DATE=DATE")
    }
    if template != nil, let flag = fields.definingFlag {
      throw ValidationError(
        "\(flag) cannot be combined with --template, which defines the jobs; pass values with --param")
    }
    let choices = [
      ("--yes", yes), ("--dry-run", dryRun), ("--from", !from.isEmpty), ("--keep-completed", keepCompleted),
    ]
    for (flag, isGiven) in choices where isGiven && !resume {
      let check =
        flag == "--dry-run" && pipeline != nil ? "; `hero-supervisor apply --check -f FILE` validates a pipeline" : ""
      throw ValidationError("\(flag) needs --resume\(check)")
    }
    if resume { try checkResume(fields) }
    if eachLine == nil, null { throw ValidationError("--null needs --each-line") }
    if eachLine == nil, eachFile.isEmpty, allowEmpty {
      throw ValidationError("--allow-empty needs --each-line or --each-file")
    }
    if !fields.files.exclude.isEmpty, fields.files.input.isEmpty, eachFile.isEmpty, pipeline == nil {
      throw ValidationError("--exclude needs --input, --each-file or --pipeline")
    }
    if count == 1 || eachNode, fields.flags.unique != nil {
      throw ValidationError("--unique would admit only one of the jobs; use --id to prevent a repeat")
    }
    if eachLine == "-" || pipeline == "-", fields.payload == "-" || fields.files.stdin == "-" {
      throw ValidationError("only one argument can read standard input")
    }
    if pipeline != nil, fields.files.stdin == "-" { throw ValidationError("with --pipeline, --stdin needs a file") }
    guard pipeline != nil || template != nil else { return try fields.requirePayload() }
    if (fields.payload != nil && !resume) || fields.flags.file != nil {
      throw ValidationError("\(template == nil ? "--pipeline" : "--template") takes no payload")
    }
  }

  /// In `--resume ID`, the id is parsed as the payload, which pipelines and templates do not have.
  private func runID(_ fields: JobFields) -> String? { fields.id ?? (resume ? fields.payload : nil) }

  private func checkResume(_ fields: JobFields) throws {
    guard pipeline != nil || template != nil else {
      throw ValidationError("--resume needs --pipeline or --template; `job retry` repeats other jobs")
    }
    guard let id = runID(fields), fields.payload != "-", (fields.payload ?? id) == id else {
      throw ValidationError("--resume needs the id of one run: pass --resume ID, or --id ID --resume")
    }
    do throws(InvalidName) { _ = try JobID(id) } catch { throw ValidationError("--resume: the id \(error.reason)") }
  }

  /// Builds the jobs and uploads their files, or starts a template. Returns `nil` for a plain job, and after
  /// `--dry-run`.
  func group(_ fields: JobFields, _ client: ClientOptions) async throws(CommandFailure) -> JobGroup? {
    let choices = Resumption.Choices(
      isConfirmed: yes, isDryRun: dryRun, printsJSON: client.json, from: from, keepsCompleted: keepCompleted)
    if let name = self.template {
      var call = try TemplateCall(name, parameters: param, id: runID(fields), callerID: fields.flags.caller, client)
      try await call.setOptions(fields, resumes: resume)
      if let scheduledAt { try call.setScheduledTime(scheduledAt) }
      if resume { try await call.prepareToResume(choices) }
      if dryRun { return nil }
      let before = runID(fields) == nil ? EarlierRun.none : await EarlierRun(ofJob: call.run.prefix, on: call.node)
      var group = try await call.start()
      // Resuming has deleted whatever runs again.
      group.isRepeatedRun = before.mayExist
      if !resume, let note = before.note { StandardStreams.error(note) }
      return group
    }
    if eachNode { return try await EachNode.group(fields, client) }
    let steps = try pipeline.map { (path) throws(CommandFailure) in
      try Pipeline(DefinitionFile(path, as: .pipeline), onFailure: fields.timing.onFailure)
    }
    let files = try FileItems(eachFile, excluding: fields.files.exclude, allowsEmpty: allowEmpty)
    let items = try eachFile.isEmpty ? self.items() : files.items
    guard steps != nil || items != nil else { return nil }
    let prefix = runID(fields) ?? "\(steps == nil ? "array" : "pipeline")-\([UInt8].random(count: 8).hexadecimal)"
    let run = JobGraph.Run(prefix: prefix, context: fields.flags.context)
    let node = try NodeConnection.open(client)
    var template = try fields.job(id: prefix)
    try await NamedDependencies(fields, on: node).expand(in: &template)
    if steps == nil {
      try await node.completeRunner(of: &template.fields)
      await fields.warn(about: template, sendsItems: !eachFile.isEmpty, on: node)
    }
    let sample = steps?.firstStep(without: template.offsets.map(\.field)) ?? items?.first.map { "\($0.0)" }
    if fields.id != nil, !resume, let sample, let notice = await template.adoptTimes(of: run.id(of: sample), on: node) {
      StandardStreams.error(notice)
    }
    if items?.isEmpty == false { try await fields.upload(into: &template, on: node) }
    if steps == nil {
      try IgnoredInput.refuse(unlessAmong: [fields.flags.file, fields.files.stdin, eachLine, client.secretFile])
    }
    let graph = try await steps?.graph(over: template, fields, on: node)
    var members = (graph ?? .array(items ?? [])).expanded(as: run, over: template.fields)
    let uploads = try await node.upload(
      each: files.paths, beside: fields.files, runner: template.fields["runner"]?.stringValue ?? "")
    for (index, id) in uploads.enumerated() { members[index].template["inputs"] = .string(id) }
    let source = steps.map { JobGroup.Source.file($0.file.name) } ?? .array
    var group = JobGroup(node: node, run: run, mayExist: runID(fields) != nil, source: source, members: members)
    if resume {
      try await group.validate()
      let resumption = Resumption(node: node, run: run, choices: choices, ignoredFields: template.offsets.map(\.field))
      group.kept = try await resumption.clear(for: members.map(\.job)) { [group] (ids) async throws(CommandFailure) in
        try await group.validate(without: ids)
      }
    }
    return dryRun ? nil : group
  }

  private func items() throws(CommandFailure) -> [(number: Int, text: String)]? {
    if let array {
      do throws(InvalidDefinition) {
        return try ArrayRanges.items(array, atMost: ItemList.maximumItems, at: "--array")
      } catch {
        throw .usage("\(error.path): \(error.message)")
      }
    }
    guard let eachLine else { return nil }
    let list = try ItemList(eachLine, isNULSeparated: null)
    guard allowEmpty || !list.items.isEmpty else {
      throw .usage("--each-line: \(list.name) has no items; pass --allow-empty to accept that")
    }
    return list.items
  }
}

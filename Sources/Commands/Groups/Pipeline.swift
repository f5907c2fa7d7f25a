import Glibc
import JSONRPC
import JobFiles
import Supervisor
import Terminal

/// A file of named steps that depend on each other.
struct Pipeline {
  let file: DefinitionFile
  private let steps: [PipelineStep]
  private let stepDefaults: StepDefaults

  /// Where relative paths start.
  private var directory: String { "\(file.directory)/" }
  var stepCount: Int { steps.count { !$0.isCondition } }
  var runners: [String] {
    steps.map { ($0.fields["runner"] ?? file.fields["runner"])?.cell ?? RunnerName.fallback.rawValue }
  }

  /// Whether a step's field is valid may depend on the command's options, so the node decides.
  private static let dependentFields = [".strict", ".on_failure", ".start_before", ".payload"]

  /// - Parameters:
  ///   - policy: `--on-failure`.
  ///   - isCheckedWhole: whether there are no options and no node, so that everything is checked here.
  /// - Throws: all errors of the file.
  init(_ given: DefinitionFile, onFailure policy: String? = nil, isCheckedWhole: Bool = false) throws(CommandFailure) {
    var file = given
    file.fields = StepOrder.resolve(given.fields, at: "", onFailure: policy, given.report)
    self.file = file
    if let strict = file.fields["strict"], strict.boolValue == nil {
      file.report.add("strict", ": expected true or false, got \(quoted(strict.cell))")
    }
    stepDefaults = StepDefaults(of: file.fields, at: "", file.report)
    let written = StepDefaults.stepsWithLocalFiles(of: file.fields)
    let faults = OfflineCheck(steps: written).faults
    let isFaulty = !file.report.isEmpty || faults.contains { !Self.dependentFields.contains(where: $0.field.hasSuffix) }
    let parsed = try? JobGraph.steps(written)
    for fault in faults where isFaulty || isCheckedWhole || parsed == nil { file.report.add(fault.field, fault.remark) }
    let scripts = PayloadReferences(report: file.report, directory: file.directory)
    for (name, step) in written?.objectValue?.members ?? [] where isCheckedWhole {
      _ = scripts.withPayload(step.objectValue ?? [:], at: "steps.\(name)")
    }
    try FileReport.requireValid([file.report])
    steps = parsed ?? []
  }

  /// Returns the name of a member that takes these fields from the command's options.
  func firstStep(without fields: [String]) -> String? {
    steps.first { step in step.fields["always"] != .bool(true) && fields.allSatisfy { step.fields[$0] == nil } }?
      .members.first?.text
  }

  /// Gives each step its runner, reads its script and uploads its files.
  /// - Parameter template: the job that the command's options describe.
  func graph(over template: NewJob, _ options: JobFields, on node: NodeConnection) async throws(CommandFailure)
    -> JobGraph
  {
    if steps.contains(where: \.usesBranches) { try await requireBranches(on: node) }
    // An upload is valid for one runner.
    var defaults: [JSON: JSONObject] = [:]
    var complete: [PipelineStep] = []
    var common = template.fields["runner"] ?? file.fields["runner"]
    if common == nil, steps.contains(where: { $0.fields["runner"] == nil }) { common = try await node.defaultRunner() }
    var steps = self.steps
    // These have defaults, which must not hide the file's.
    var given = template.fields
    let flags = [
      ("executor", options.flags.executor), ("timeout", options.flags.timeout), ("caller_id", options.flags.caller),
      ("retry_on", options.flags.retry.retryOn),
    ]
    for (field, flag) in flags where flag == nil { given[field] = nil }
    for index in steps.indices {
      stepDefaults.fill(&steps[index].fields, at: "steps.\(steps[index].name)", below: given)
    }
    let variables = (template.fields["env_vars"]?.objectValue?.keys ?? []) + stepDefaults.variables.keys
    let isStrict = options.flags.strict ?? file.fields["strict"]?.boolValue
    for var step in steps {
      step.fields.inherit(strict: isStrict, executor: options.flags.executor)
      guard let runner = step.fields["runner"] ?? common else {
        throw .usage(
          file.report.describe("steps.\(step.name)", ": no runner; set runner in the file, or pass --runner"),
          hints: [CommandFailure.createDefaultRunner])
      }
      if defaults[runner] == nil {
        var job = template
        job.fields["runner"] = runner
        try await options.upload(into: &job, on: node)
        defaults[runner] = job.fields
      }
      for key in ["runner", "inputs", "stdin"] { step.fields[key] = defaults[runner]?[key] }
      if let script = step.script {
        let path = script.hasPrefix("/") ? script : directory + script
        let executor = step.fields["executor"]?.cell ?? JSON.object(template.fields)[cell: "executor"]
        step.fields["payload"] = .string(try PayloadFile.read(path, executor: executor))
      }
      try await node.upload(
        inputs: step.inputs, excluding: options.files.exclude + step.exclude, stdin: step.stdin, relativeTo: directory,
        into: &step.fields)
      complete.append(step)
    }
    let jobs = complete.filter { !$0.isCondition }.map {
      ("steps.\($0.name)", template.fields.overridden(by: $0.fields))
    }
    let retries = options.flags.retry.retryOn == nil ? ImpliedRetries(report: file.report, path: "") : nil
    warn(
      await node.settingWarnings(.fields) {
        $0.about(.pipeline(complete), over: template.fields, inputs: options.files.paths, variables: variables)
          + (retries?.warnings(about: jobs, $0) ?? [])
      })
    warn(warningsAboutPolicy(options))
    return .pipeline(complete)
  }

  /// A node ignores a field that it does not know, and would run the steps regardless.
  private func requireBranches(on node: NodeConnection) async throws(CommandFailure) {
    let options = try await node.call("node.features", [:])["job_options"]?.elements ?? []
    if options.contains(where: { $0["name"] == "if_job" }) { return }
    throw CommandFailure(
      message: "\(file.name): the node does not support if and array.from; it may be older than this program",
      status: .refused)
  }

  /// With dependencies of the whole run, `--on-failure run` is probably meant only for those.
  private func warningsAboutPolicy(_ options: JobFields) -> [String] {
    guard options.timing.onFailure == DependencyPolicy.run.rawValue,
      !options.timing.after.isEmpty || !options.files.inputFrom.isEmpty
    else { return [] }
    let names = steps.filter {
      !$0.dependencies.isEmpty && !$0.isAlways && !$0.isCondition && $0.fields["on_failure"] == nil
    }.map(\.name)
    if names.isEmpty { return [] }
    return [
      "--on-failure run also applies between the steps, so \(StepOrder.names(names)) will run after a failed step; "
        + "give them on_failure: fail to prevent that"
    ]
  }

  /// Reports the files that could not be uploaded, whatever the cluster's limits are.
  func checkLocalFiles() {
    var limits = FileLimits()
    (limits.bytes, limits.count) = (Int.max / 2, Int.max / 2)
    // Many steps may inherit the same inputs.
    var seen: Set<JSON> = []
    for step in steps where !step.isCondition {
      if seen.insert([JSON(strings: step.inputs), JSON(strings: step.exclude)]).inserted {
        do {
          var scan = FileScan(limits: limits, excluding: try Exclusions(step.exclude))
          try scan.add(inputs: step.inputs, relativeTo: directory)
        } catch {
          file.report.add("steps.\(step.name).inputs", ": \(error)")
        }
      }
      // Reading it would empty a pipe.
      if let path = step.stdin, path != "-", access(path.hasPrefix("/") ? path : directory + path, R_OK) != 0 {
        file.report.add(
          "steps.\(step.name).stdin", ": cannot open \(quoted(path)): \(String(cString: strerror(errno)))")
      }
    }
  }

  /// Prints the warnings that do not depend on a runner or on a command's options.
  func warnWithoutNode() {
    var steps = self.steps
    for index in steps.indices {
      stepDefaults.fill(&steps[index].fields, at: "steps.\(steps[index].name)")
      steps[index].fields.inherit(strict: file.fields["strict"]?.boolValue)
    }
    warn(SettingWarnings().about(.pipeline(steps), variables: stepDefaults.variables.keys))
  }

  private func warn(_ warnings: [String]) {
    StandardStreams.warn(file.report.unanswered(warnings).map { "\(file.name): \($0)" })
  }
}

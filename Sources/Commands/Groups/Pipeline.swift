import JSONRPC
import Supervisor
import Terminal

/// A file of named steps that depend on each other.
struct Pipeline {
  let file: DefinitionFile
  /// Where relative paths start.
  private let directory: String
  private let steps: [PipelineStep]
  private let stepDefaults: StepDefaults

  init(_ path: String) throws(CommandFailure) {
    file = try DefinitionFile(path, keys: ["runner", "strict", "steps"] + StepDefaults.keys)
    if let strict = file.fields["strict"], strict.boolValue == nil {
      throw file.problem("strict", "expected true or false, got \(quoted(strict.cell))")
    }
    stepDefaults = try StepDefaults(of: file.fields, in: file)
    directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
    do throws(InvalidDefinition) { steps = try JobGraph.steps(file.fields["steps"]) } catch {
      throw file.problem(error.path, error.message)
    }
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
    // An upload is valid for one runner.
    var defaults: [JSON: JSONObject] = [:]
    var complete: [PipelineStep] = []
    var common = template.fields["runner"] ?? file.fields["runner"]
    if common == nil, steps.contains(where: { $0.fields["runner"] == nil }) { common = try await node.defaultRunner() }
    var steps = self.steps
    for index in steps.indices { stepDefaults.fill(&steps[index].fields, below: template.fields) }
    let variables = (template.fields["env_vars"]?.objectValue?.keys ?? []) + stepDefaults.variables.keys
    let isStrict = options.flags.strict ?? file.fields["strict"]?.boolValue ?? false
    for var step in steps {
      if isStrict { step.fields.inheritStrict(executor: options.flags.executor) }
      guard let runner = step.fields["runner"] ?? common else {
        var failure = file.problem("steps.\(step.name)", "no runner; set runner in the file, or pass --runner")
        failure.hints.append(CommandFailure.createDefaultRunner)
        throw failure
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
    warn(
      await node.settingWarnings(.fields) {
        $0.about(.pipeline(complete), over: template.fields, inputs: options.files.paths, variables: variables)
      })
    return .pipeline(complete)
  }

  private func warn(_ warnings: [String]) {
    for warning in warnings { StandardStreams.error("warning: \(file.name): \(warning.printable())\n") }
  }
}

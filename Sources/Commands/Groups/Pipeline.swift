import Configuration
import JSONRPC
import Terminal

/// A file of named steps that depend on each other.
struct Pipeline {
  private let file: DefinitionFile
  /// Where relative paths start.
  private let directory: String
  /// No step precedes one that it depends on.
  private var steps: [PipelineStep] = []

  /// They are submitted in one call.
  private static let maximumSteps = 1000

  init(_ path: String) throws(CommandFailure) {
    file = try DefinitionFile(path, keys: ["runner", "steps"])
    directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./"
    guard let entries = file.fields["steps"]?.objectValue, (1...Self.maximumSteps).contains(entries.count) else {
      throw file.problem("steps", "expected a mapping from names to 1 to \(Self.maximumSteps) steps")
    }
    var rest: [PipelineStep] = []
    for (name, value) in entries.members {
      let step = try PipelineStep(name, value, in: file)
      if let unknown = step.dependencies.first(where: { entries[$0] == nil }) {
        let hint = didYouMean(unknown, among: entries.keys).map { "; \($0)" } ?? ""
        throw file.problem("steps.\(name)", "depends on the unknown step \(quoted(unknown))\(hint)")
      }
      rest.append(step)
    }
    var placed: Set<String> = []
    while let index = rest.firstIndex(where: { placed.isSuperset(of: $0.dependencies) }) {
      placed.insert(rest[index].name)
      steps.append(rest.remove(at: index))
    }
    guard rest.isEmpty else {
      throw file.problem("steps", "a dependency cycle blocks \(rest.map(\.name).joined(separator: ", "))")
    }
  }

  /// Returns the name of a step that takes these fields from the command's options.
  func firstStep(without fields: [String]) -> String? {
    steps.first { step in fields.allSatisfy { step.fields[$0] == nil } }?.name
  }

  /// Adds a job for each step, and uploads its files.
  /// - Parameter template: the job that the command's options describe.
  func add(to group: inout JobGroup, _ template: NewJob, _ options: JobFields) async throws(CommandFailure) {
    group.pipelineFile = file.name
    // An upload is valid for one runner.
    var defaults: [JSON: JSONObject] = [:]
    for step in steps {
      guard let runner = step.fields["runner"] ?? template.fields["runner"] ?? file.fields["runner"] else {
        throw file.problem("steps.\(step.name)", "no runner; set runner in the file, or pass --runner")
      }
      if defaults[runner] == nil {
        var job = template
        job.fields["runner"] = runner
        try await options.upload(into: &job, on: group.node)
        defaults[runner] = job.fields
      }
      var job = step.job(over: defaults[runner] ?? [:], in: group)
      if let script = step.script {
        let path = script.hasPrefix("/") ? script : directory + script
        job["payload"] = .string(try PayloadFile.read(path, executor: job["executor"]?.cell ?? "shell"))
      }
      try await group.node.upload(inputs: step.inputs, stdin: step.stdin, relativeTo: directory, into: &job)
      group.add(step.name, job, variables: ["HERO_STEP": .string(step.name)])
    }
  }
}

import JSONRPC
import Supervisor
import Terminal

/// The top-level `require`, `directory` and `env` of a pipeline or a template in a file. They are copied into its
/// steps, so a node sees only ordinary steps.
struct StepDefaults {
  /// `env_vars` is how a step spells `env`.
  static let keys = ["require", "directory", "env", "env_vars"]

  private(set) var variables = JSONObject()
  private var placement = JSONObject()

  /// - Parameter prefix: the path of `definition` in the file, with a final dot unless it is empty.
  init(of definition: JSONObject, at prefix: String = "", in file: DefinitionFile) throws(CommandFailure) {
    placement["directory"] = definition["directory"]
    placement["require"] = definition["require"]
    if let labels = definition["require"]?.stringValue { placement["require"] = JSON(strings: FlagValue.list(labels)) }
    do throws(JSONRPCError) { _ = try Params(placement).jobOptions() } catch {
      throw .usage("\(file.name): \(prefix)\(error.fault.map { $0.field + $0.remark } ?? error.message)")
    }
    let spellings = ["env", "env_vars"].filter { definition[$0] != nil }
    guard let key = spellings.first else { return }
    guard spellings.count == 1 else { throw file.problem(prefix + key, "conflicts with env_vars; keep one of them") }
    guard let given = definition[key]?.objectValue, given.members.allSatisfy({ $0.value.stringValue != nil }) else {
      throw file.problem(prefix + key, "expected a mapping from names to values")
    }
    variables = given
  }

  /// Adds the fields and variables that neither the step nor the command line sets.
  /// - Parameter options: the job that the command line describes.
  func fill(_ step: inout JSONObject, below options: JSONObject = [:]) {
    // Python workers take no job with a directory or labels.
    if (step["executor"] ?? options["executor"]) != .string(ExecutorName.task.rawValue) {
      for (key, value) in placement.members where step[key] == nil && options[key] == nil { step[key] = value }
    }
    let taken = [step, options].flatMap { [$0["env_vars"], $0["secret_env"]] }
    let added = variables.members.filter { variable in taken.allSatisfy { $0?[variable.key] == nil } }
    // A value of the wrong shape is left for the node to refuse.
    guard !added.isEmpty, let own = (step["env_vars"] ?? .object([:])).objectValue else { return }
    step["env_vars"] = .object(JSONObject(members: added + own.members))
  }

  /// Returns a template as the API takes it.
  static func resolve(template: JSONObject, at prefix: String, in file: DefinitionFile) throws(CommandFailure)
    -> JSONObject
  {
    let defaults = try StepDefaults(of: template, at: prefix, in: file)
    func filled(_ step: JSON) -> JSON {
      guard var fields = step.objectValue else { return step }
      defaults.fill(&fields)
      return .object(fields)
    }
    var resolved = JSONObject(members: template.members.filter { !keys.contains($0.key) })
    if let job = template["job"] { resolved["job"] = filled(job) }
    if let steps = template["steps"]?.objectValue {
      resolved["steps"] = .object(JSONObject(members: steps.members.map { ($0.key, filled($0.value)) }))
    }
    return resolved
  }
}

import JSONRPC
import Terminal

/// One step of a pipeline file. The node validates the fields that pass into the job unchanged.
struct PipelineStep {
  let name: String
  let fields: JSONObject
  /// The local file with the payload.
  let script: String?
  let stdin: String?
  let inputs: [String]
  private let after: [String]
  private let sources: [(directory: String, step: String)]

  private static let jobKeys = [
    "payload", "runner", "executor", "timeout", "env_vars", "secret_env", "args", "artifacts", "caller_id", "priority",
    "run_at", "start_before", "on_failure", "limit", "unique", "max_attempts", "retry_on", "backoff",
  ]

  var dependencies: [String] { after + sources.map(\.step) }

  init(_ name: String, _ value: JSON, in file: DefinitionFile) throws(CommandFailure) {
    let path = "steps.\(name)"
    // The name becomes a directory.
    guard (1...64).contains(name.utf8.count), name.first != ".",
      name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-.".contains($0)) })
    else { throw file.problem(path, "a name has 1 to 64 of the characters A-Z a-z 0-9 _ - . and no leading dot") }
    let object = value.objectValue ?? [:]
    try file.refuseKeys(
      of: object, otherThan: Self.jobKeys + ["file", "stdin", "inputs", "after", "input_from"], at: path + ".")
    guard (object["payload"] == nil) != (object["file"] == nil) else {
      throw file.problem(path, "expected a mapping with either payload or file")
    }
    if let variables = object["env_vars"], variables.objectValue == nil {
      throw file.problem("\(path).env_vars", "expected a mapping from names to values")
    }
    func text(_ value: JSON, _ key: String) throws(CommandFailure) -> String {
      guard let text = value.stringValue else {
        throw file.problem("\(path).\(key)", "expected text, got \(value.kind)")
      }
      return text
    }
    func texts(_ key: String) throws(CommandFailure) -> [String] {
      guard let value = object[key] else { return [] }
      return try (value.arrayValue ?? [value]).map { (element) throws(CommandFailure) in try text(element, key) }
    }
    self.name = name
    var fields = JSONObject(members: object.members.filter { Self.jobKeys.contains($0.key) })
    if let artifact = object["artifacts"], artifact.stringValue != nil { fields["artifacts"] = [artifact] }
    self.fields = fields
    script = try object["file"].map { (value) throws(CommandFailure) in try text(value, "file") }
    stdin = try object["stdin"].map { (value) throws(CommandFailure) in try text(value, "stdin") }
    inputs = try texts("inputs")
    after = try texts("after")
    if let named = object["input_from"]?.objectValue {
      sources = try named.members.map { (entry) throws(CommandFailure) in
        (entry.key, try text(entry.value, "input_from"))
      }
    } else {
      sources = try texts("input_from").map { ($0, $0) }
    }
  }

  /// Returns the step's job. Variables and dependencies add to the defaults, and other fields replace them.
  func job(over defaults: JSONObject, in group: JobGroup) -> JSONObject {
    var job = defaults
    for (key, value) in fields.members {
      if key == "env_vars" || key == "secret_env", let variables = value.objectValue {
        job.merge(variables, into: key)
      } else {
        job[key] = value
      }
    }
    if !after.isEmpty {
      job["after"] = .array((job["after"]?.elements ?? []) + after.map { .string(group.id(of: $0)) })
    }
    for (directory, step) in sources { job.merge([directory: .string(group.id(of: step))], into: "input_from") }
    return job
  }
}

extension JSONObject {
  /// Sets members of the nested object `field`, which is created if necessary.
  mutating func merge(_ others: JSONObject, into field: String) {
    var nested = self[field]?.objectValue ?? [:]
    for (key, value) in others.members { nested[key] = value }
    self[field] = .object(nested)
  }
}

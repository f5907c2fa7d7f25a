import JSONRPC

/// One step of a pipeline file. The node validates the fields that pass into the job unchanged.
package struct PipelineStep: Sendable {
  package let name: String
  package var fields: JSONObject
  /// The local file with the payload.
  package let script: String?
  package let stdin: String?
  package let inputs: [String]
  private let after: [String]
  private let sources: [(directory: String, step: String)]

  /// These name local files and steps, where a job names uploads and jobs.
  private static let ownKeys = ["file", "stdin", "inputs", "after", "input_from"]
  private static let jobKeys = JobField.names(in: .step).filter { !ownKeys.contains($0) }
  private static let mergedKeys = JobField.names(of: .names)

  var dependencies: [String] { after + sources.map(\.step) }

  init(_ name: String, _ value: JSON) throws(InvalidDefinition) {
    let path = "steps.\(name)"
    // The name becomes a directory.
    guard (1...64).contains(name.utf8.count), name.first != ".",
      name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-.".contains($0)) })
    else { throw InvalidDefinition(path, "a name has 1 to 64 of the characters A-Z a-z 0-9 _ - . and no leading dot") }
    let object = value.objectValue ?? [:]
    try InvalidDefinition.refuseKeys(of: object, otherThan: Self.jobKeys + Self.ownKeys, at: path + ".")
    guard (object["payload"] == nil) != (object["file"] == nil) else {
      throw InvalidDefinition(path, "expected a mapping with either payload or file")
    }
    if let variables = object["env_vars"], variables.objectValue == nil {
      throw InvalidDefinition("\(path).env_vars", "expected a mapping from names to values")
    }
    func text(_ value: JSON, _ key: String) throws(InvalidDefinition) -> String {
      guard let text = value.stringValue else {
        throw InvalidDefinition("\(path).\(key)", "expected text, got \(value.kind)")
      }
      return text
    }
    func texts(_ key: String) throws(InvalidDefinition) -> [String] {
      guard let value = object[key] else { return [] }
      return try (value.arrayValue ?? [value]).map { (element) throws(InvalidDefinition) in try text(element, key) }
    }
    self.name = name
    var fields = JSONObject(members: object.members.filter { Self.jobKeys.contains($0.key) })
    if let artifact = object["artifacts"], artifact.stringValue != nil { fields["artifacts"] = [artifact] }
    self.fields = fields
    script = try object["file"].map { (value) throws(InvalidDefinition) in try text(value, "file") }
    stdin = try object["stdin"].map { (value) throws(InvalidDefinition) in try text(value, "stdin") }
    inputs = try texts("inputs")
    after = try texts("after")
    if let named = object["input_from"]?.objectValue {
      sources = try named.members.map { (entry) throws(InvalidDefinition) in
        (entry.key, try text(entry.value, "input_from"))
      }
    } else {
      sources = try texts("input_from").map { ($0, $0) }
    }
  }

  /// Returns the step's job. Variables and dependencies add to the defaults, and other fields replace them.
  func job(over defaults: JSONObject, in run: JobGraph.Run) -> JSONObject {
    var job = defaults
    for (key, value) in fields.members {
      if Self.mergedKeys.contains(key), let variables = value.objectValue {
        job.merge(variables, into: key)
      } else {
        job[key] = value
      }
    }
    if !after.isEmpty {
      job["after"] = .array((job["after"]?.arrayValue ?? []) + after.map { .string(run.id(of: $0)) })
    }
    for (directory, step) in sources { job.merge([directory: .string(run.id(of: step))], into: "input_from") }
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

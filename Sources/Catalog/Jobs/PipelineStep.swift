import ExactText
import JSONRPC
import JobFiles

/// One step of a pipeline file. The node validates the fields that pass into the job unchanged.
package struct PipelineStep: Sendable {
  package let name: String
  package var fields: JSONObject
  /// The local file with the payload.
  package let script: String?
  package let stdin: String?
  package let inputs: [String]
  /// Patterns of the files to leave out of `inputs`.
  package let exclude: [String]
  /// Set if the step is an array.
  let items: [JobGraph.Item]?
  var after: [String]
  var branch: StepBranch
  let sources: [(directory: String, step: String)]
  /// Whether the step was written with `after`, `input_from` or a list's step, even an empty one.
  let declaresOrder: Bool

  /// These do not pass into the job. Where a job names uploads and jobs, they name local files and steps.
  private static let ownKeys = [
    "file", "stdin", "inputs", "exclude", "after", "input_from", "array", "if", "skip_with",
  ]
  private static let jobKeys = JobField.names(in: .step).filter { !ownKeys.contains($0) }

  package var dependencies: [String] { after + sources.map(\.step) }
  package var isAlways: Bool { fields["always"] == .bool(true) }
  var jobCount: Int { items?.count ?? 1 }
  /// The step's jobs; at least one.
  package var members: [GraphPosition] {
    items?.map { GraphPosition(step: name, index: $0.number) } ?? [GraphPosition(step: name)]
  }

  init(_ name: String, _ value: JSON) throws(InvalidDefinition) {
    let path = "steps.\(name.shortened(toBytes: 256))"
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
    exclude = try texts("exclude")
    if inputs.isEmpty, !exclude.isEmpty { throw InvalidDefinition("\(path).exclude", "needs inputs") }
    branch = try StepBranch(object, at: path)
    let (list, skipWith) = (branch.list, try texts("skip_with"))
    after = try texts("after")
    for name in [list?.step].compactMap(\.self) + skipWith where !after.contains(name) { after.append(name) }
    declaresOrder = object["after"] != nil || object["input_from"] != nil || list != nil
    items = try object["array"].map { (value) throws(InvalidDefinition) in
      if let list { return (1...list.maximum).map { ($0, "") } }
      return try Self.arrayItems(value, at: "\(path).array")
    }
    if let named = object["input_from"]?.objectValue {
      sources = try named.members.map { (entry) throws(InvalidDefinition) in
        // Each job of an array step gets a directory that begins with this name.
        guard entry.key.utf8.count <= RelativePath.maximumBytes else {
          throw InvalidDefinition("\(path).input_from", "a directory name has at most 255 bytes")
        }
        return (entry.key, try text(entry.value, "input_from"))
      }
    } else {
      sources = try texts("input_from").map { ($0, $0) }
    }
    branch.skipWith = object["skip_with"] != nil || isAlways ? skipWith : dependencies
  }

  /// Creates the step that runs another's condition, with that step's dependencies and inputs.
  init(condition command: String, of step: PipelineStep, _ branch: StepBranch) {
    (name, after, sources, self.branch) = (step.conditionName, step.after, step.sources, branch)
    (inputs, exclude, declaresOrder) = (step.inputs, step.exclude, step.declaresOrder)
    (script, stdin, items) = (nil, nil, nil)
    fields = JSONObject(members: step.fields.members.filter { StepBranch.sharedFields.contains($0.key) })
    (fields["payload"], fields["executor"]) = (.string(command), "shell")
  }

  private static func arrayItems(_ value: JSON, at path: String) throws(InvalidDefinition) -> [JobGraph.Item] {
    let maximum = JobGraph.maximumSources
    if let ranges = value.stringValue { return try ArrayRanges.items(ranges, atMost: maximum, at: path) }
    let elements = value.arrayValue ?? []
    let texts = elements.compactMap(\.stringValue)
    guard texts.count == elements.count, (1...maximum).contains(texts.count) else {
      throw InvalidDefinition(path, "expected ranges such as 1-20, a list of 1 to \(maximum) strings, or {from: STEP}")
    }
    return texts.enumerated().map { ($0.offset + 1, $0.element) }
  }

  /// Makes each `always` step wait for all steps without that field.
  static func orderAlwaysLast(_ steps: inout [PipelineStep]) throws(InvalidDefinition) {
    let last = Set(steps.filter(\.isAlways).map(\.name))
    if last.isEmpty { return }
    let others = steps.map(\.name).filter { !last.contains($0) }
    for (index, step) in steps.enumerated() {
      if step.isAlways {
        steps[index].after = others + step.after.filter(last.contains)
      } else if let name = step.dependencies.first(where: last.contains) {
        throw InvalidDefinition(
          "steps.\(step.name)", "depends on \"\(name)\", which has always and so runs last; set always here too")
      }
    }
  }

  /// Returns the step's job. Its dependencies add to those of the defaults.
  func job(over defaults: JSONObject, in run: JobGraph.Run, _ links: PipelineLinks) -> JSONObject {
    var inherited = defaults
    if isAlways, !after.isEmpty {
      // These decide when the run begins, and must neither delay nor cancel its clean-up.
      for key in ["after", "on_failure", "run_at", "start_before"] { inherited[key] = nil }
    }
    var job = inherited.overridden(by: fields)
    let ids = links.after(self).map { JSON.string(run.id(of: $0.text)) }
    if !ids.isEmpty { job["after"] = .array((job["after"]?.arrayValue ?? []) + ids) }
    var results = JSONObject()
    for (directory, member) in links.sources(of: self) { results[directory] = .string(run.id(of: member.text)) }
    if !results.isEmpty { job.merge(results, into: "input_from") }
    addBranchFields(to: &job, in: run, links)
    return job
  }
}

extension JSONObject {
  private static let mergedJobFields = JobField.names(of: .names)

  /// Returns this job with more fields. Variables add to its own, and other fields replace them.
  package func overridden(by fields: JSONObject) -> JSONObject {
    var job = self
    for (key, value) in fields.members {
      if Self.mergedJobFields.contains(key), let variables = value.objectValue {
        job.merge(variables, into: key)
      } else {
        job[key] = value
      }
    }
    return job
  }

  /// Gives this job the `strict` of its pipeline or template, if that has one and the job has none.
  /// - Parameter executor: that of a job that names none.
  package mutating func inherit(strict: Bool?, executor: String? = nil) {
    if strict == true { inheritStrict(executor: executor) }
    if strict == false, self["strict"]?.isNull != false { self["strict"] = false }
  }

  /// Sets members of the nested object `field`, which is created if necessary.
  mutating func merge(_ others: JSONObject, into field: String) {
    var nested = self[field]?.objectValue ?? [:]
    for (key, value) in others.members { nested[key] = value }
    self[field] = .object(nested)
  }
}

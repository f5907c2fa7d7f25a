import ExactText
import JSONRPC
import Supervisor
import Terminal

/// The job options at the top level of a pipeline or a template in a file. They are copied into its steps, so a node
/// sees only ordinary steps.
struct StepDefaults {
  private var fields: JSONObject
  private let report: FileReport

  /// The fields of a pipeline or template that are no defaults, or that the catalog passes on itself.
  private static let ownFields = ["name"] + Template.fields
  /// A step reads these before it becomes a job.
  private static let localFields = ["inputs", "exclude", "stdin"]

  var variables: JSONObject { fields["env_vars"]?.objectValue ?? [:] }

  /// Reports the defaults that are invalid, and leaves them out.
  init(of definition: JSONObject, at path: String, _ report: FileReport) {
    self.report = report
    fields = JSONObject(members: definition.members.filter { !(Self.ownFields + Self.localFields).contains($0.key) })
    if let artifact = fields["artifacts"]?.stringValue { fields["artifacts"] = JSON(strings: [artifact]) }
    for fault in OfflineCheck(job: fields, at: path).faults {
      report.add(fault.field, fault.remark)
      let name = fault.field.utf8.dropFirst(path.isEmpty ? 0 : path.utf8.count + 1).prefix { !".[".utf8.contains($0) }
      fields[String(decoding: name, as: UTF8.self)] = nil
    }
  }

  /// Adds the fields and variables that neither the step nor the command line sets.
  /// - Parameter options: the fields that the command line sets.
  func fill(_ step: inout JSONObject, at path: String, below options: JSONObject = [:]) {
    // The conditions that `retries` implies yield to any others.
    if !report.isWritten("\(path).retry_on"), options["retry_on"] ?? fields["retry_on"] != nil {
      step["retry_on"] = Optional.none
    }
    let isTask = (step["executor"] ?? options["executor"] ?? fields["executor"]) == .string(ExecutorName.task.rawValue)
    for (key, value) in fields.members {
      // Python workers take no job with a directory or labels.
      if isTask, key == "directory" || key == "require" { continue }
      guard JobField.names(of: .names).contains(key), let entries = value.objectValue else {
        if step[key] == nil, options[key] == nil { step[key] = value }
        continue
      }
      // A variable and a secret of the same name exclude each other.
      let taken = [step, options].flatMap { job in
        (key == "resources" ? [key] : ["env_vars", "secret_env"]).map { job[$0] }
      }
      let added = entries.members.filter { entry in taken.allSatisfy { $0?[entry.key] == nil } }
      // A value of the wrong shape is left for the node to refuse.
      guard !added.isEmpty, let own = (step[key] ?? .object([:])).objectValue else { continue }
      step[key] = .object(JSONObject(members: added + own.members))
    }
  }

  /// Returns a pipeline's steps, with its local files in those that name none.
  static func stepsWithLocalFiles(of pipeline: JSONObject) -> JSON? {
    guard let steps = pipeline["steps"]?.objectValue else { return pipeline["steps"] }
    let members = steps.members.map { name, step -> (String, JSON) in
      var fields = step.objectValue ?? [:]
      for key in localFields where fields[key] == nil && (key != "exclude" || fields["inputs"] != nil) {
        fields[key] = pipeline[key]
      }
      return (name, .object(fields))
    }
    return .object(JSONObject(members: members))
  }

  /// Returns a template as the API takes it. Without a job or steps, its top level is its job.
  static func resolve(template written: JSONObject, at path: String, _ report: FileReport) -> JSONObject {
    let template = StepOrder.resolve(written, at: path, subject: "template \(written["name"]?.cell ?? ""): ", report)
    var resolved = JSONObject(members: template.members.filter { ownFields.contains($0.key) })
    var rest = JSONObject(members: template.members.filter { !ownFields.contains($0.key) })
    if template["job"] == nil, template["steps"] == nil {
      for key in rest.keys where key != "retry_on" || report.isWritten("\(path).retry_on") {
        report.note("\(path).job.\(key)", at: report.place(of: "\(path).\(key)"))
      }
      if rest["payload"] == nil { report.add(path, ": expected a mapping with command, file or steps") }
      rest["payload"] = rest["payload"] ?? "x"
      resolved["job"] = .object(rest)
      return resolved
    }
    for key in ["payload", "unique"] where rest[key] != nil {
      report.add(
        "\(path).\(key)", ": cannot be set for all jobs; move it into \(template["job"] == nil ? "a step" : "job")")
      rest[key] = nil
    }
    let defaults = StepDefaults(of: rest, at: path, report)
    func filled(_ step: JSON, at name: String) -> JSON {
      guard var fields = step.objectValue else { return step }
      defaults.fill(&fields, at: "\(path).\(name)")
      return .object(fields)
    }
    if let job = template["job"] { resolved["job"] = filled(job, at: "job") }
    if let steps = template["steps"]?.objectValue {
      resolved["steps"] = .object(
        JSONObject(members: steps.members.map { ($0.key, filled($0.value, at: "steps.\($0.key)")) }))
    }
    return resolved
  }
}

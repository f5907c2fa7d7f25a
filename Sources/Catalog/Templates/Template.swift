import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// A template's name: ASCII letters, digits, "_" and "-". It has none of the separators in the ids of runs and steps.
package struct TemplateName: Name, WireValue {
  package let rawValue: String
  package init(trusted: String) { rawValue = trusted }
  package static var maximumBytes: Int { 64 }
}

/// A stored job or pipeline with declared parameters. Its record holds `written` as JSON.
package struct Template: Sendable {
  /// The job and each step have a `runner` and a `payload`.
  package enum Work: Sendable {
    case job(JSONObject)
    case steps([PipelineStep])
  }

  /// Those besides `name`.
  package static let fields = ["description", "runner", "strict", "params", "job", "steps"]
  /// For all values of one run. Every job has a copy.
  private static let maximumValueBytes = 32_768

  package let name: TemplateName
  package let parameters: [TemplateParameter]
  package let work: Work
  /// The runner of a run as a whole, and of the steps that name none.
  package let runner: RunnerName
  /// Sorted, and including `runner`.
  package let runners: [RunnerName]
  /// The fields of `template.set`, except the name, as they were sent.
  let written: JSONObject
  let size: RunSize
  /// That of its `Tenure`, which the directory supplies.
  var generation: Int64 = 0
  /// The id of the release that each runner's steps keep; see `TemplateDirectory.runnable`.
  var releases: [RunnerName: String] = [:]
  /// One job of each step, with default or empty values. Only `validated` sets them.
  var samples: [Job] = []
  /// Whether its jobs get the defaults of new work. The record then has the member `rules`.
  var hasDefaults = false
  /// See `findDatedVariable`.
  var datedVariable: String?

  /// The fields with which a new template would behave like this one.
  package var members: JSONObject {
    if hasDefaults { return written }
    func declining(_ job: JSON) -> JSON {
      job.objectValue.map { .object($0.decliningDefaults(isStrict: written["strict"] == true)) } ?? job
    }
    var members = written
    if let job = written["job"] { members["job"] = declining(job) }
    if let steps = written["steps"]?.objectValue {
      members["steps"] = .object(JSONObject(members: steps.members.map { ($0.key, declining($0.value)) }))
    }
    return members
  }

  /// The template as it is stored while a member would ignore the defaults.
  var withoutDefaults: Template {
    var template = self
    template.hasDefaults = false
    return template
  }

  /// What its author should know about its parameters. `SettingWarnings` adds what concerns its jobs.
  package var warnings: [String] { parameters.compactMap(\.warning).map { "template \(name): \($0)" } }

  /// Unlike a file, the API gives steps no order of their own.
  package var orderWarning: String? {
    guard case .steps(let steps) = work, steps.count(where: { !$0.isAlways && !$0.isCondition }) > 1,
      !steps.contains(where: \.declaresOrder)
    else { return nil }
    return "template \(name): steps: none depends on another, so they start together and a failure stops none; "
      + "order them with after, or give one \"after: []\" if that is intended"
  }

  /// Whether it needs `ClusterFeature.branches`.
  var usesBranches: Bool {
    guard case .steps(let steps) = work else { return false }
    let counts = Dictionary(steps.map { ($0.name, $0.jobCount) }) { $1 }
    let hasNewKey = written["steps"]?.objectValue?.members.contains { $0.value["skip_with"] != nil } == true
    return hasNewKey
      || steps.contains { $0.usesBranches || Set($0.dependencies).reduce(0) { $0 + (counts[$1] ?? 0) } > 1000 }
  }

  var hasAlwaysStep: Bool { if case .steps(let steps) = work { steps.contains(where: \.isAlways) } else { false } }

  package var graph: JobGraph {
    switch work {
    case .job(let fields): .job(fields)
    case .steps(let steps): .pipeline(steps)
    }
  }

  /// What `template.list` shows: everything but the job or the steps.
  package var outline: JSONObject {
    var object: JSONObject = ["name": .string(name.rawValue)]
    for field in ["description", "runner", "strict", "params"] { object[field] = written[field] }
    object["runners"] = JSON(strings: runners.map(\.rawValue))
    object["step_count"] = .int(Int64(written["steps"]?.objectValue?.count ?? 0))
    return object
  }

  var body: [UInt8] {
    var object = written
    if hasDefaults { object["rules"] = "errexit,grace" }
    return JSON.object(object).serialized()
  }

  /// Checks a caller's values, and returns them with the defaults, as `env_vars`.
  package func variables(for given: Params) throws(JSONRPCError) -> JSONObject {
    let names = parameters.map(\.name)
    if let unknown = given.object.keys.first(where: { !names.containsExactly($0) }) {
      let known = names.isEmpty ? "none" : names.joined(separator: ", ")
      throw .invalidField(
        given.field(unknown.shortened(toBytes: 128)), "is not a parameter of template \"\(name)\", which has \(known)")
    }
    var variables = JSONObject()
    var valueBytes = 0
    var patternWork = TemplateParameter.maximumPatternWork
    for parameter in parameters {
      let field = given.field(parameter.name)
      guard let value = try given.optionalString(parameter.name) ?? parameter.defaultValue else {
        throw .invalidField(field, "is required by template \"\(name)\"")
      }
      valueBytes += value.utf8.count
      guard valueBytes <= Self.maximumValueBytes else {
        throw .invalidField(field, "is too long: all values together may have \(Self.maximumValueBytes) bytes")
      }
      if let reason = parameter.refusal(of: value, work: &patternWork) { throw .invalidField(field, reason) }
      variables[parameter.name] = .string(value)
    }
    try size.check(with: variables, field: given.path)
    return variables
  }
}

extension Template: Definition {
  var key: ExactText { ExactText(name.rawValue) }
  var definition: JSON { .object(members) }
}

import ExactText
import Gossip
import JSONRPC
import JobModel

// Parses a template's structure, for the API, `apply` and its record.

extension Template {
  package init?(_ record: Record?) {
    guard let record, !record.isRemoved, let json = try? JSON.parse(record.body) else { return nil }
    self.init(name: TemplateName(trusted: record.name.rawValue), record: json)
  }

  init?(name: TemplateName, record: JSON) {
    guard let object = record.objectValue, let template = try? Template.parse(Params(object), name: name) else {
      return nil
    }
    self = template
    hasDefaults = object["rules"] != nil
  }

  static func parse(_ params: Params, name: TemplateName) throws(JSONRPCError) -> Template {
    let declared = try declarations(in: params)
    var parameters: [TemplateParameter] = []
    for key in declared.object.keys { parameters.append(try TemplateParameter(key, declared.params(key))) }

    let isJob = params.optional("job") != nil
    guard isJob == (params.optional("steps") == nil) else {
      throw .invalidField(params.field("job"), isJob ? "cannot be combined with steps" : "or steps is required")
    }
    let given: RunnerName? = try params.optionalName("runner")
    let (work, runner, others) = try isJob ? parseJob(params, runner: given) : parseSteps(params, runner: given)

    var members = JSONObject()
    if let text = try params.optionalString("description") { members["description"] = .string(text) }
    members["runner"] = .string(runner.rawValue)
    members["strict"] = try strictness(in: params).map(JSON.bool)
    members["params"] = .object(declared.object)
    for field in ["job", "steps"] { members[field] = params.optional(field) }
    var template = Template(
      name: name, parameters: parameters, work: work, runner: runner, runners: Set(others + [runner]).sorted(),
      written: members, size: RunSize(work))
    template.datedVariable = template.findDatedVariable()
    return template
  }

  /// Returns the field `params`, with an object for each name.
  static func declarations(in params: Params) throws(JSONRPCError) -> Params {
    guard params.optional("params") != nil else { return Params(JSONObject(), path: params.field("params")) }
    let given = try params.params("params")
    var declared = JSONObject()
    for (key, value) in given.object.members {
      // In YAML, a name may stand alone.
      guard value.objectValue != nil || value.isNull || value.stringValue == "" else {
        throw given.invalid(key, expected: "{} for a required parameter, or a mapping such as {default: VALUE}")
      }
      declared[key] = .object(JSONObject(members: (value.objectValue?.members ?? []).filter { !$0.value.isNull }))
    }
    return Params(declared, path: given.path)
  }

  private static func strictness(in params: Params) throws(JSONRPCError) -> Bool? {
    params.optional("strict") == nil ? nil : try params.bool("strict", default: false)
  }

  private typealias ParsedWork = (work: Work, runner: RunnerName, others: [RunnerName])

  private static func parseJob(_ params: Params, runner given: RunnerName?) throws(JSONRPCError) -> ParsedWork {
    let job = try params.params("job")
    let own: RunnerName? = try job.optionalName("runner")
    if let own, let given, own != given {
      throw .invalidField(job.field("runner"), "differs from the template's runner; set only one of them")
    }
    let runner = own ?? given ?? RunnerName.fallback
    var fields = job.object
    fields["runner"] = .string(runner.rawValue)
    fields.inherit(strict: try strictness(in: params))
    if let path = fields["artifacts"]?.stringValue { fields["artifacts"] = JSON(strings: [path]) }
    return (.job(fields), runner, [])
  }

  private static func parseSteps(_ params: Params, runner given: RunnerName?) throws(JSONRPCError) -> ParsedWork {
    var steps: [PipelineStep]
    do throws(InvalidDefinition) { steps = try JobGraph.steps(params.optional("steps")) } catch {
      throw .invalidParams(field: params.field(error.path), expected: "valid steps", problem: error.message)
    }
    var named: [RunnerName] = []
    for index in steps.indices {
      steps[index].fields.inherit(strict: try strictness(in: params))
      let step = Params(steps[index].fields, path: params.field("steps.\(steps[index].name)"))
      if let own: RunnerName = try step.optionalName("runner") {
        named.append(own)
      } else {
        steps[index].fields["runner"] = .string((given ?? RunnerName.fallback).rawValue)
      }
    }
    return (.steps(steps), given ?? (named.count == steps.count ? named[0] : RunnerName.fallback), named)
  }
}

import EventLoop
import ExactText
import Gossip
import JSONRPC
import JobModel

// The rules for new templates, which must not keep a stored one from loading.

extension Template {
  private static let maximumPayloadBytes = 262_144
  /// The outlines of all templates fit one response.
  private static let maximumOutlineBytes = 16_384
  static let maximumParameters = 100

  /// The fields of jobs and steps that a template cannot have, with the reason.
  private static let refusedFields: [(names: [String], reason: String)] = [
    (["file"], "only the command apply reads files; send the text as payload"),
    (["inputs", "stdin", "exclude"], "unused uploads are deleted; fetch the files in a step, and use input_from"),
    (["run_at", "start_before"], "a fixed time suits only one run; use a schedule"),
    (["id", "caller_id", "context_id"], "each run has its own"),
  ]

  /// Like `validated`, but off the loop.
  static func checked(_ given: Params) async throws(JSONRPCError) -> Template {
    try await SideThreads.requests.run { () throws(JSONRPCError) in try validated(given) }
  }

  /// Parses and checks the fields of `template.set`.
  static func validated(_ written: Params) throws(JSONRPCError) -> Template {
    let given = Params(withoutEmptyFields(written.object), path: written.path)
    let name: TemplateName = try given.name("name")
    guard name.rawValue.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-".contains($0)) }),
      name.rawValue.first != "-"
    else { throw given.invalid("name", expected: #"ASCII letters, digits, "_" or "-", not starting with "-""#) }
    let place = given.field(given.optional("steps") == nil ? "job" : "steps")
    func require(_ size: Int, atMost limit: Int, _ what: String, at field: String) throws(JSONRPCError) {
      if size <= limit { return }
      throw .invalidParams(
        field: field, expected: "at most \(limit) \(what)", problem: "\(size) \(what) exceed the limit of \(limit)")
    }
    try require(given.optional("steps")?.objectValue?.count ?? 0, atMost: JobGraph.maximumSteps, "steps", at: place)
    let count = given.optional("params")?.objectValue?.count ?? 0
    try require(count, atMost: maximumParameters, "parameters", at: given.field("params"))
    let entries = writtenJobs(in: given)
    let payloadBytes: Int = entries.compactMap { $0.optional("payload")?.stringValue?.utf8.count }.reduce(0, +)
    try require(payloadBytes, atMost: maximumPayloadBytes, "bytes of payload", at: place)
    let bytes = JSON.object(given.object).serialized()
    // The record may add the runner, `params` and `rules`.
    try require(bytes.count, atMost: Record.maximumLargeBodyBytes - 1024, "bytes of JSON", at: place)
    // Numbers take the form that they have when read from the record, so that `apply` sees no difference.
    let params = Params((try? JSON.parse(bytes))?.objectValue ?? given.object, path: given.path)

    let declared = try declarations(in: params)
    let names = Set(declared.object.keys.map { ExactText($0) })
    for entry in entries { try refuseFields(of: entry, parameters: names) }
    if params.optional("job") != nil {
      let refused = refusedFields.flatMap { $0.names }
      try params.params("job").refuseOthers(than: JobField.names(in: .schedule).filter { !refused.contains($0) })
    }
    var template = try parse(params, name: name)
    template.hasDefaults = true
    try require(
      JSON.object(template.outline).serialized().count, atMost: maximumOutlineBytes,
      "bytes of parameters, description and runners", at: declared.path)
    for parameter in template.parameters { try parameter.validate(declared.params(parameter.name)) }
    let defaults = template.defaultVariables
    let runBytes = template.size.bytes(with: defaults, id: name.rawValue, caller: "")
    try require(runBytes, atMost: RunSize.maximumBytes, "bytes in the jobs of one run", at: place)
    template.samples = try template.firstJobs(with: defaults, at: given.path)
    return template
  }

  /// Refuses a parameter through which a trigger-only key could run any command, unless the stored template has it.
  /// - Parameter path: that of the template in the call.
  func refuseNewCodeParameters(over present: Template?, at path: String) throws(JSONRPCError) {
    // ENV is a common name for a stage, and only an interactive shell reads it.
    let tolerated = ["ENV"] + (present?.parameters ?? []).filter(\.mayChooseCode).map(\.name)
    guard let found = parameters.first(where: { $0.mayChooseCode && !tolerated.containsExactly($0.name) }) else {
      return
    }
    throw .invalidField("\(path).params.\(found.name)", TemplateParameter.codeRemark)
  }

  private var defaultVariables: JSONObject {
    var variables = JSONObject()
    for parameter in parameters { variables[parameter.name] = .string(parameter.defaultValue ?? "") }
    return variables
  }

  /// Returns one job of each step.
  private func firstJobs(with variables: JSONObject, at path: String) throws(JSONRPCError) -> [Job] {
    let defaults: JSONObject = ["env_vars": .object(variables)]
    let all = graph.expanded(
      as: JobGraph.Run(prefix: name.rawValue, context: nil), over: defaults.withJobDefaults(caller: nil))
    var seen: Set<String?> = []
    var jobs: [Job] = []
    // A fault in a field that a condition shares is its step's.
    let isCondition = { (member: JobGraph.Member) in member.template["is_condition"] != nil }
    for member in all.filter({ !isCondition($0) }) + all.filter(isCondition) where seen.insert(member.step).inserted {
      let place = Params(JSONObject(), path: path).field(member.step.map { "steps.\($0)" } ?? "job")
      jobs.append(try Params(member.job, path: place).asJob(defaults: hasDefaults))
    }
    return jobs
  }

  /// Omits the fields of the job or steps that other languages write for nothing, which 0.4.0 could not run.
  private static func withoutEmptyFields(_ template: JSONObject) -> JSONObject {
    func cleaned(_ job: JSON) -> JSON {
      guard let fields = job.objectValue else { return job }
      // A null `strict` is stored, because it overrides the template's.
      let kept = fields.members.filter { key, value in
        value.isNull ? key.isExactly("strict") : !JobField.isEmptyMapping(value, of: key)
      }
      return .object(JSONObject(members: kept))
    }
    var result = template
    if let job = template["job"] { result["job"] = cleaned(job) }
    if let steps = template["steps"]?.objectValue {
      result["steps"] = .object(JSONObject(members: steps.members.map { ($0.key, cleaned($0.value)) }))
    }
    return result
  }

  private static func writtenJobs(in params: Params) -> [Params] {
    if let job = params.optional("job")?.objectValue { return [Params(job, path: params.field("job"))] }
    return (params.optional("steps")?.objectValue?.members ?? []).map { step in
      Params(step.value.objectValue ?? JSONObject(), path: params.field("steps.\(step.key)"))
    }
  }

  private static func refuseFields(of job: Params, parameters: Set<ExactText>) throws(JSONRPCError) {
    for (names, reason) in refusedFields {
      guard let field = names.first(where: { job.optional($0) != nil }) else { continue }
      throw .invalidField(job.field(field), "is not allowed in a template: \(reason)")
    }
    for field in ["env_vars", "secret_env"] where job.object[field] != nil {
      let variables = try job.params(field)
      let clash = variables.object.members.first { !$0.value.isNull && parameters.contains(ExactText($0.key)) }
      guard let clash else { continue }
      throw .invalidField(variables.field(clash.key), "has the name of a parameter; rename one of them")
    }
  }
}

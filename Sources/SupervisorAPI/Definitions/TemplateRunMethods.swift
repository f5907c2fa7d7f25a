import ExactText
import JSONRPC
import Supervisor

// `template.run` and `template.runs`.

extension SupervisorAPI {
  var templateRunMethods: [String: Method<APICall>] {
    [
      "template.run": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await runTemplate(params, call)
      },
      "template.runs": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await listRuns(params, call)
      },
    ]
  }

  private func runTemplate(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let fields = ["secret", "name", "params", "id", "caller_id", "traceparent", "dry_run", "without", "resume"]
    let key = try authenticator.admit(params, call, fields: fields + RunOptions.fields)
    let name: TemplateName = try params.name("name")
    let grant = try key.starting(name, params)
    let (isDryRun, resumes) = (try params.bool("dry_run", default: false), try params.bool("resume", default: false))
    if resumes { try grant.refuseWorkerService() }
    if resumes, params.optional("id") == nil { throw .invalidField(params.field("resume"), "requires the id of a run") }
    let run = try await params.run(of: writers.templates.runnable(name, grant), grant, trace: call.trace)
    try authorize(run.root, grant)
    // Resuming replaces the closing job.
    let deleted = try params.assumedDeletions().map { run.steps.isEmpty ? $0 : $0 + [run.root.id] }
    try authenticator.countCall(creating: CollectionOfOne(run.root))
    try await creating(by: grant, call) { () async throws(SupervisorError) in
      if isDryRun {
        for case let error? in await registry.submissions.rehearse(run.jobs, without: deleted) { throw error }
      } else {
        try await registry.runControl.submit(run: run, resuming: resumes ? grant.jobs : nil)
      }
    }
    let jobs = zip(run.members, run.jobs).map { member, job -> JSON in
      var entry: JSONObject = [
        "id": .string(job.id.rawValue), "step": member.step.map(JSON.string) ?? JSON.null,
        "runner": .string(job.runner.rawValue), "executor": .string(job.executor.rawValue),
      ]
      entry["artifacts"] = member.template["artifacts"]
      if job.rules.allowsFailure { entry["allow_failure"] = true }
      if isDryRun { entry["job"] = .object(member.job) }
      return .object(entry)
    }
    return ["id": .string(run.root.id.rawValue), "template": .string(name.rawValue), "jobs": .array(jobs)]
  }

  private func listRuns(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let key = try authenticator.admit(params, call)
    try params.refuseOthers(than: ["secret", "name", "limit", "params"])
    let name: TemplateName = try params.name("name")
    let grant = try key.using(name)
    let declared = Set(try writers.templates.template(name, grant).parameters.map(\.name))
    let limit = Int(try params.int("limit", in: 1...1000, default: 20))
    let (wanted, scope) = (try params.parameterFilter(among: declared), grant.jobs)
    let found = try await mapErrors { () async throws(SupervisorError) in
      try await registry.lists.latestRuns(of: name, limit: limit, runners: grant.runners) { record in
        scope.includes(record.job) && wanted.allSatisfy { record.job.environment[$0.key]?.isExactly($0.value) == true }
      }
    }
    let runs = found.runs.map { record -> JSON in
      let (job, isClosing) = (record.job, record.job.steps != nil)
      var run: JSONObject = [
        "id": .string(job.id.rawValue), "status": .string((isClosing ? record.status.ofRun : record.status).rawValue),
        "params": JSON.environment(job.parameters.filter { isClosing || declared.contains($0.key.rawValue) }),
        "caller_id": .string(job.callerID), "created_at": .time(record.createdAt),
        "completed_at": .time(record.completedAt),
      ]
      run["scheduled_at"] = job.environment[ScheduledTime.variable].map(JSON.string)
      if case .error(let text)? = record.result { run["error"] = .string(text.shortened(toBytes: 1000)) }
      return .object(run)
    }
    return call.marking(["runs": .array(runs)], lacking: found.unreachable)
  }
}

extension Params {
  /// Parses the values that runs must have. Other variables of a job are not for the caller to guess.
  fileprivate func parameterFilter(among declared: Set<String>) throws(JSONRPCError) -> [VariableName: String] {
    guard optional("params") != nil else { return [:] }
    let given = try params("params")
    var wanted: [VariableName: String] = [:]
    for key in given.object.keys {
      guard declared.contains(key) || key == ScheduledTime.dateVariable.rawValue else {
        let known = declared.isEmpty ? "none" : declared.sorted().joined(separator: ", ")
        throw .invalidField(
          given.field(key.shortened(toBytes: 128)), "is not a parameter of the template, which has \(known)")
      }
      wanted[VariableName(trusted: key)] = try given.string(key)
    }
    return wanted
  }

  fileprivate func run(of template: Template, _ grant: Grant, trace header: TraceContext?) async throws(JSONRPCError)
    -> TemplateRun
  {
    let given: JobID? = try optionalName("id")
    let id = given ?? JobID(trusted: "\(template.name):\([UInt8].random(count: 8).hexadecimal)")
    let caller = try optionalString("caller_id") ?? grant.caller?.rawValue ?? ""
    // Every job has a copy.
    guard caller.utf8.count <= 1024, !caller.hasZeroByte else {
      throw invalid("caller_id", expected: "at most 1024 bytes without NUL")
    }
    // PHP writes an empty object as `[]`.
    let isEmpty = optional("params") == nil || optional("params")?.arrayValue?.isEmpty == true
    let values = try isEmpty ? Params(JSONObject(), path: field("params")) : params("params")
    return try await template.expand(
      id, given: values, caller: caller, trace: jobOptions().trace ?? header, options: RunOptions(self))
  }
}

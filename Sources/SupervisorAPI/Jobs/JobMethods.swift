import JSONRPC
import Supervisor

// Methods about one job: `job.…`, and `jobs.create`.

extension SupervisorAPI {
  var jobMethods: [String: Method<APICall>] {
    [
      "jobs.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (given, grant) = try acceptJob(params, call)
        let job = given.options == nil ? given : try await settlingOptions(of: given)
        // `creating` maps errors and records the key's name as the cause of the job's events.
        try await creating(by: grant, call) { () async throws(SupervisorError) in
          try await registry.submissions.create(job)
        }
        return .string(job.id.rawValue)
      },
      "job.run": Method<APICall>(parameters: ["params"], tooBigHint: "read the output with job.logs") {
        (params, call) async throws(JSONRPCError) in
        let (given, grant) = try acceptJob(params, call)
        let job = given.options == nil ? given : try await settlingOptions(of: given)
        audit?.accepted("job.run", params, call, authenticator)
        let terms = try ResultTerms(params)
        // A plain echo job does not wait, and would only pay for a further task.
        if job.executor == .echo, job.options == nil { return try await run(job, terms, grant, call) }
        return try await waits.wait(for: job.id) { () async throws(JSONRPCError) in
          try await run(job, terms, grant, call)
        }
      }
      .trailed(by: "wait_seconds")
      // A JSON-RPC notification (a call without an id) gets no result, so it starts the job without waiting for its
      // end. Waiting would only delay later responses.
      .notified { (params, call) async throws(JSONRPCError) in
        let (given, grant) = try acceptJob(params, call)
        let job = given.options == nil ? given : try await settlingOptions(of: given)
        audit?.accepted("job.run", params, call, authenticator)
        try await start(job, grant, call)
        return .null
      },
      "job.start": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let id: JobID = try params.name("job_id")
        reportIgnoredFields(params, except: ["secret", "job_id", "now"], call)
        let startsNow = try params.bool("now", default: false)
        if grant.caller != nil { try await requireCaller(of: id, grant) }
        try await changing(by: grant) { () async throws(SupervisorError) in
          if startsNow {
            try await registry.jobs.startNow(id, of: grant.jobs)
          } else {
            try await registry.jobs.start(id, of: grant.jobs)
          }
        }
        return .null
      },
      "job.stop": authenticatedJobMethod(.stop) { (id, scope, change) throws(SupervisorError) in
        try await registry.jobs.stop(id, of: scope, force: change.force)
      },
      "job.retry": authenticatedJobMethod(.retry) { (id, scope, change) throws(SupervisorError) in
        try await registry.jobs.retry(id, of: scope, timeout: change.timeout)
      },
      "job.delete": authenticatedJobMethod(.delete) { (id, scope, _) throws(SupervisorError) in
        try await registry.jobs.delete(id, of: scope)
      },
      "job.status": Method<APICall>(
        parameters: ["job_id"], byName: ["secret"], tooBigHint: "use jobs.query for its status"
      ) {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let id: JobID = try params.name("job_id")
        let job = try await summary(id, grant)
        let isWaiting = job.status == .queued
        let reason = isWaiting ? await registry.runners.holdReason(of: job.runner) : nil
        JSON.write(job, onHold: reason, into: &bytes)
      },
      "job.result": Method<APICall>(
        parameters: ["job_id"], byName: ["secret", "wait_seconds", "allow_partial"],
        tooBigHint: "read the output with job.logs"
      ) {
        (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let id: JobID = try params.name("job_id")
        let terms = try ResultTerms(params)
        return try await waits.wait(for: id) { () async throws(JSONRPCError) in
          let result = try await result(id, grant, within: terms.waitSeconds)
          try authenticator.recheck(params, call)
          return try await response(result, of: id, terms)
        }
      }
      .trailed(by: "wait_seconds")
      .notified { (params, call) throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        return .null
      },
      "job.logs": Method(parameters: ["params"], shorthandField: "job_id") {
        (params, call) async throws(JSONRPCError) in
        try await logs(params, call)
      },
    ]
  }

  /// Parses, authorizes and rate-limits a call that creates one job.
  private func acceptJob(_ params: Params, _ call: APICall) throws(JSONRPCError) -> (Job, Grant) {
    let grant = try authenticator.admit(params, call)
    let job = submitted(try params.job(), by: grant, call)
    try authorize(job, grant)
    reportIgnoredFields(params, except: ["secret", "job", "wait_seconds", "allow_partial", "defaults"], call)
    reportIgnoredFields(ofJob: try params.params("job"), call)
    try authenticator.countCall(creating: CollectionOfOne(job))
    return (job, grant)
  }

  /// Checks a job's options and uploads, and keeps the defaults that it has asked for if the cluster can store them. A
  /// bare job has none of these, and is spared the suspension.
  private func settlingOptions(of job: Job) async throws(JSONRPCError) -> Job {
    if JobMistakes.mayConcern(job) {
      var mistakes = JobMistakes(registry)
      try await mistakes.refuse(job, at: "params.job")
    }
    try await checkUploads(of: job)
    return job.hasDefaults || job.usesBranches ? try await adoptingDefaults([job])[0] : job
  }

  private static let knownJobFields = JobField.all.map(\.name)

  /// Reports the unknown fields of a valid job, such as a misspelled option.
  func reportIgnoredFields(ofJob job: Params, _ call: APICall) {
    if job.object.count > JobField.contract.count { reportIgnoredFields(job, except: Self.knownJobFields, call) }
  }

  /// Throws unless an existing job belongs to the caller to which the key is bound. This reads the whole job, so skip
  /// it for unbound keys.
  func requireCaller(of id: JobID, _ grant: Grant) async throws(JSONRPCError) {
    let details = try await mapErrors { () async throws(SupervisorError) in
      try await registry.jobs.details(id, of: grant.jobs)
    }
    try grant.require(callerID: details.record.job.callerID)
  }

  /// Returns a job's state. A job that the key may not see is reported as not found.
  func summary(_ id: JobID, _ grant: Grant) async throws(JSONRPCError) -> JobSummary {
    if grant.templates != nil {
      // A summary lacks the mark of a run.
      let details = try await mapErrors { () async throws(SupervisorError) in
        try await registry.jobs.details(id, of: grant.jobs)
      }
      return JobSummary(details.record)
    }
    let job = try await mapErrors { () async throws(SupervisorError) in try await registry.jobs.summary(id) }
    guard grant.allows(job.runner) else { throw .notFound("job", id.rawValue) }
    return job
  }

  /// Builds a method that requires a key, applies `body` to the job `params.job_id`, and returns null.
  /// A key that is bound to a `caller_id` may retry only jobs with that `caller_id`.
  private func authenticatedJobMethod(
    _ kind: ChangeRequest.Kind,
    _ body: @escaping @Sendable (JobID, JobScope, ChangeRequest) async throws(SupervisorError) -> Void
  ) -> Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let grant = try authenticator.admit(params, call)
      try grant.refuseWorkerService()
      let id: JobID = try params.name("job_id")
      if params.optional("dry_run") == .bool(true) {
        throw .invalidField(params.field("dry_run"), "is supported only by jobs.stop, jobs.retry and jobs.delete")
      }
      let change = try ChangeRequest(kind, params)
      reportIgnoredFields(params, except: ["secret", "job_id"] + ChangeRequest.fields(of: kind), call)
      if kind == .stop, grant.templates != nil { try await checkTriggerStop(of: id, change, grant) }
      if kind == .retry, grant.caller != nil { try await requireCaller(of: id, grant) }
      try await changing(by: grant) { () async throws(SupervisorError) in try await body(id, grant.jobs, change) }
      return .null
    }
  }
}

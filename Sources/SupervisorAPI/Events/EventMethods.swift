import Catalog
import JSONRPC
import Supervisor

// Methods about a job's history and attempts: `job.get`, `job.history` and `events.list`.

extension SupervisorAPI {
  var eventMethods: [String: Method<APICall>] {
    [
      "job.get": Method<APICall>(
        parameters: ["job_id"], byName: ["secret"], tooBigHint: "use jobs.query with fewer fields"
      ) { (params, call) async throws(JSONRPCError) in
        let (details, grant) = try await details(params, call)
        // Once a job has completed, no dependent waits for it any more, so the nodes need not be asked.
        let isAwaited = details.record.status != .completed
        let (dependents, unreachable) =
          isAwaited
          ? await registry.lists.searchDependents(of: details.record.job.id, limit: Self.maximumDependents) : ([], [])
        var job = JSON.details(details, dependents: dependents.filter { grant.allows($0.runner) }.map(\.id))
        job["truncated"] = .bool(
          try await mapErrors { () async throws(SupervisorError) in try await registry.jobs.isTruncated(details) })
        job["masked"] = details.history.masked(inAttempt: details.record.attempt)?.json
        if details.record.isNotRun { job["not_run"] = true }
        for field in ListedField.skipMarks { job[field.rawValue] = JSON.job(details.record, field) }
        if !details.record.isSkipped { job["item"] = details.record.job.branch?.item.map { .string($0.rawValue) } }
        let step = await FailedStep.behind(details.record) { try? await registry.jobs.details($0, of: grant.jobs) }
        if let step { job["failed_step"] = step.json }
        if await registry.jobs.isNotice(details.record.result, of: details.record.job.id) {
          job["result_in_log"] = true
        }
        // Not in the header, about which clients warn: the job itself is complete.
        if !unreachable.isEmpty { job["unreachable"] = .nodeNames(unreachable) }
        // Measuring serializes the job a second time. An escaped byte takes at most six, which leaves room for the rest.
        return .object(details.record.approximateBytes * 8 < maximumResponseBytes ? job : fittingResponse(job))
      },
      "job.history": Method(parameters: ["job_id"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let details = try await details(params, call).job
        let job = details.record.job
        return .array(details.history.map { .event($0, of: job.id, job.runner, job.options?.trace) })
      },
      "events.list": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        try params.refuseOthers(
          than: ["secret", "after", "kinds", "job", "runner", "caller_id", "wait_seconds", "limit"])
        let filter = try params.eventFilter(grant)
        let limit = Int(try params.int("limit", in: 1...1000, default: 100))
        let cursor = try params.cursor("after")
        let time = Duration.seconds(try params.int("wait_seconds", in: 0...60, default: 0))
        // Budget an estimated 1 KiB of memory per event.
        let reservation = limit * 1024
        try call.reserve(reservation)
        defer { call.release(reservation) }
        let page = try await mapEventErrors { () async throws(SupervisorError) in
          try await registry.eventLogs.events(after: cursor, filter, limit: limit, waiting: time)
        }
        try authenticator.recheck(params, call)
        if let oldest = page.oldest { throw .cursorExpired(oldest) }
        return [
          "events": .array(page.events.map(JSON.event)), "cursor": .string(page.cursor),
          "gaps": .array(page.missing.map { .string($0.rawValue) }),
        ]
      },
    ]
  }

  /// Leaves out the largest of result, payload and variables until a job fits in a response, and names them in `omitted`.
  private func fittingResponse(_ job: JSONObject) -> JSONObject {
    // The envelope with a usual request id, and `omitted` itself.
    let overhead = 256
    var excess = JSON.object(job).text.utf8.count + overhead - maximumResponseBytes
    guard excess > 0 else { return job }
    var (job, omitted): (JSONObject, [JSON]) = (job, [])
    let sizes = [ListedField.result, .payload, .environment].map {
      ($0.rawValue, job[$0.rawValue]?.text.utf8.count ?? 0)
    }
    for (field, size) in sizes.sorted(by: { $0.1 > $1.1 }) where excess > 0 && size > 0 {
      job[field] = nil
      omitted.append(.string(field))
      excess -= size
    }
    job["omitted"] = .array(omitted)
    return job
  }

  /// The maximum number of dependents that `job.get` lists.
  private static let maximumDependents = 100

  private func details(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> (job: JobDetails, Grant) {
    let grant = try authenticator.admit(params, call)
    let id: JobID = try params.name("job_id")
    let job = try await mapErrors { () async throws(SupervisorError) in
      try await registry.jobs.details(id, of: grant.jobs)
    }
    return (job, grant)
  }
}

extension Params {
  /// Parses the event filter, restricted to the runners that the key may see.
  func eventFilter(_ grant: Grant) throws(JSONRPCError) -> EventFilter {
    var filter = EventFilter()
    filter.runners = grant.runners
    if let runner: RunnerName = try optionalName("runner") {
      try grant.require(runner)
      filter.runners = [runner]
    }
    filter.job = try optionalName("job")
    filter.callerID = try optionalString("caller_id")
    if let kinds = try choices("kinds", \JobEvent.Kind.name) { filter.kinds = Set(kinds) }
    return filter
  }
}

extension JobEvent.Kind {
  /// The event's name in the API.
  var name: String { "job.\(rawValue)" }
}

extension JSON {
  /// Encodes an event in the format of `events.list`.
  public static func event(_ logged: LoggedEvent) -> JSON {
    event(logged.event, of: logged.job, logged.runner, logged.trace)
  }

  fileprivate static func event(_ event: JobEvent, of job: JobID, _ runner: RunnerName, _ trace: TraceContext?) -> JSON
  {
    var object: JSONObject = [
      "event": .string(event.kind.name), "at": time(event.at), "job": .string(job.rawValue),
      "runner": .string(runner.rawValue), "node": .string(event.node.rawValue), "attempt": .int(Int64(event.attempt)),
    ]
    if let status = event.kind.status { object["status"] = .string(status.rawValue) }
    if !event.reason.isEmpty { object["reason"] = .string(event.reason) }
    if let cause = event.cause { object["cause"] = .string(cause.rawValue) }
    if !event.who.utf8.isEmpty { object["by"] = .string(event.who) }
    if let trace { object["traceparent"] = .string(trace.text) }
    return .object(object)
  }

  /// The answer of `job.get`.
  fileprivate static func details(_ details: JobDetails, dependents: [JobID]) -> JSONObject {
    var members = ListedField.standard.compactMap { field in
      job(details.record, field).map { (key: field.rawValue, value: $0) }
    }
    members += details.record.job.statedOptions.members
    if let release = details.record.job.release { members.append((key: "release", value: .string(release))) }
    if let run = job(details.record, .run) { members.append((key: "run", value: run)) }
    members.append((key: "node", value: .string(details.node.rawValue)))
    if details.record.status.isFinal, let cause = details.history.lastTransition?.cause {
      members.append((key: "cause", value: .string(cause.rawValue)))
    }
    if details.record.status == .completed, let end = details.history.last(where: { $0.kind == .completed }),
      end.cause != nil
    {
      members.append((key: "allowed_failure", value: .string(end.reason)))
    }
    if let waiting = details.waiting { members.append((key: "waiting", value: .string(waiting))) }
    if !dependents.isEmpty {
      members.append((key: "dependents", value: .array(dependents.map { .string($0.rawValue) })))
    }
    members.append((key: "attempts", value: .array(details.history.attempts.map(attempt))))
    return JSONObject(members: members)
  }

  private static func attempt(_ attempt: JobAttempt) -> JSON {
    var object: JSONObject = [
      "attempt": .int(Int64(attempt.number)), "node": .string(attempt.node.rawValue),
      "started_at": time(attempt.startedAt), "ended_at": time(attempt.end?.at),
    ]
    if let worker = attempt.worker { object["worker"] = .string(worker.rawValue) }
    if let release = attempt.release { object["release"] = .string(release) }
    if let end = attempt.end {
      object["outcome"] = .string(end.kind == .requeued ? "lost" : end.kind == .retrying ? "failed" : end.kind.rawValue)
      if !end.reason.isEmpty { object["reason"] = .string(end.reason) }
      object["cause"] = end.cause.map { .string($0.rawValue) }
      object["cpu_seconds"] = end.usage?.cpuSeconds.map { .double($0) }
      object["peak_memory_bytes"] = end.usage?.peakMemoryBytes.map { .int(Int64($0)) }
    }
    return .object(object)
  }
}

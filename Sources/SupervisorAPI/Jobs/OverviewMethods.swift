import EventLoop
import JSONRPC
import Supervisor

// Summaries for operators: `jobs.overview`, `jobs.count` and `worker.list`.

extension SupervisorAPI {
  var overviewMethods: [String: Method<APICall>] {
    [
      "jobs.overview": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        try params.refuseOthers(than: ["secret", "runner", "sample"])
        var query = try params.jobFilter(grant)
        query.limit = Int(try params.int("sample", in: 1...1000, default: 100))
        query.maximumBytes = min(max(query.limit * 8192, JobListing.pageBytes), maximumResponseBytes / 2)
        return try await overview(query, call)
      },
      "jobs.count": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        try params.refuseOthers(than: Params.jobFilters + ["secret", "limit"])
        var query = try params.jobFilter(grant)
        query.limit = Int(try params.int("limit", in: 1...1_000_000, default: 10_000))
        let found = try await mapErrors { [query] () async throws(SupervisorError) in
          try await registry.lists.count(query)
        }
        return call.marking(.object(found.jobs.members), lacking: found.unreachable)
      },
      "worker.list": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        try params.refuseOthers(than: ["secret", "runner"])
        let query = try params.jobFilter(grant)
        if let runner = query.runner, !registry.runners.isKnown(runner) { throw .notFound("runner", runner.rawValue) }
        let found = await registry.survey.workers(of: query.selectedRunners)
        return call.marking(["workers": .array(found.workers.map(\.json))], lacking: found.unreachable)
      },
    ]
  }

  private func overview(_ query: JobQuery, _ call: APICall) async throws(JSONRPCError) -> JSON {
    try call.reserve(query.maximumBytes)
    defer { call.release(query.maximumBytes) }
    // Concurrently, so that the timeouts for an unresponsive node do not add up.
    async let counting = Result.of { () async throws(SupervisorError) in try await registry.lists.count(query) }
    async let waiting = registry.survey.oldestWait(of: query.selectedRunners)
    let failures = try await mapErrors { () async throws(SupervisorError) in try await registry.lists.failedJobs(query)
    }
    let counted = try await counting.mapError { JSONRPCError($0) }.get()
    let oldest = await waiting
    var object = counted.jobs.members
    object["oldest_wait"] = oldest.wait?.json ?? JSON.null
    let groups = FailureGroup.all(of: failures.jobs)
    object["sampled"] = .int(Int64(groups.map(\.count).reduce(0, +)))
    object["failures"] = .array(groups.map(\.json))
    return call.marking(.object(object), lacking: Set(counted.unreachable + oldest.unreachable + failures.unreachable))
  }
}

extension JobCounts {
  fileprivate var members: JSONObject {
    let numbers = JobStatus.allCases.map { (key: $0.rawValue, value: JSON.int(Int64(counts[$0] ?? 0))) }
    return [
      "counts": .object(JSONObject(members: numbers)),
      "capped": .array(JobStatus.allCases.filter(capped.contains).map { .string($0.rawValue) }),
    ]
  }
}

extension QueueWait {
  fileprivate var json: JSON {
    ["runner": .string(runner.rawValue), "since": .time(since), "seconds": .double(Double(milliseconds) / 1000)]
  }
}

extension WorkerStatus {
  fileprivate var json: JSON {
    var object: JSONObject = [
      "name": .string(id.name.rawValue), "runner": .string(id.runner.rawValue), "node": .string(node.rawValue),
      "state": .string(running.isEmpty ? isConnected ? "idle" : "gone" : "busy"),
      "running": .array(running.map { .string($0.rawValue) }),
    ]
    if hasFetched { object["executors"] = executors.map { JSON.array($0.map { .string($0.rawValue) }) } ?? JSON.null }
    object["last_contact"] = .time(Timestamp(milliseconds: Timestamp.now.milliseconds - Int64(silentMilliseconds)))
    object["last_contact_seconds"] = .double(Double(silentMilliseconds) / 1000)
    return .object(object)
  }
}

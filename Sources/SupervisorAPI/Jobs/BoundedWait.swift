import JSONRPC
import Supervisor

// `wait_seconds` of `job.run` and `job.result`, for clients behind proxies that time out long requests.

extension SupervisorAPI {
  /// The result of a job, if it ends in time.
  /// - Parameter seconds: how long to wait at most; `nil` for no limit.
  /// - Throws: `notFinished` (-32011) with the job's state on timeout. The job keeps running.
  func result(_ id: JobID, _ grant: Grant, within seconds: Int64?) async throws(JSONRPCError) -> JobResult {
    let scope = grant.jobs
    func result() async throws(JSONRPCError) -> JobResult {
      try await mapErrors { () async throws(SupervisorError) in try await registry.jobs.result(id, of: scope) }
    }
    guard let seconds else { return try await result() }
    let found = try await mapErrors { () async throws(SupervisorError) in
      try await registry.jobs.result(id, of: scope, within: .seconds(seconds))
    }
    if let found { return found }
    let job = try await summary(id, grant)
    // The job ended just after the timeout, or fetching its result took too long. Either way the result exists now.
    if job.status.isFinal { return try await result() }
    throw .notFinished(
      "Job \"\(id)\" has not ended within \(seconds) s",
      data: ["job": .string(id.rawValue), "status": .string(job.status.rawValue)])
  }

  /// Creates and starts a job, and returns the response with its result.
  func run(_ job: Job, _ terms: ResultTerms, _ grant: Grant, _ call: APICall) async throws(JSONRPCError) -> JSON {
    if let seconds = terms.waitSeconds {
      try await start(job, grant, call)
      return try await response(result(job.id, grant, within: seconds), of: job.id, terms)
    }
    let result = try await creating(by: grant, call) { () async throws(SupervisorError) in
      try await registry.submissions.run(job)
    }
    return try await response(result, of: job.id, terms)
  }

  /// Creates and starts a job, unless that was done before.
  func start(_ job: Job, _ grant: Grant, _ call: APICall) async throws(JSONRPCError) {
    try await creating(by: grant, call) { () async throws(SupervisorError) in
      try await registry.submissions.create(job)
      do throws(SupervisorError) { try await registry.jobs.start(job.id, of: grant.jobs) } catch {
        // A repeated call may find that the job has already ended.
        guard case .store(.wrongState(_, let status)) = error, status.isFinal else { throw error }
      }
    }
  }
}

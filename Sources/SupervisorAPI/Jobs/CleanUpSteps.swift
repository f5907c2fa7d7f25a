import JSONRPC
import Supervisor

// How stops and retries treat the steps with `always`.

extension SupervisorAPI {
  /// Keeps a trigger-only key from skipping the clean-up of a run.
  func checkTriggerStop(of id: JobID, _ change: ChangeRequest, _ grant: Grant) async throws(JSONRPCError) {
    if change.force { throw .unauthorized("a trigger-only key cannot force a stop") }
    let details = try await mapErrors { () async throws(SupervisorError) in
      try await registry.details(id, of: grant.jobs)
    }
    if details.record.job.rules.always { throw .unauthorized("a trigger-only key cannot stop a step with always") }
  }

  /// Adds the completed `always` steps that follow the jobs of a retry.
  /// - Throws: if such a step is running, since the jobs would run beside it and get no clean-up of their own.
  func addCleanUps(to selection: inout JobSelection, beside filter: JobQuery) async throws(JSONRPCError) {
    if let step = selection.dependents(among: try await cleanUps(in: .running, beside: filter)).first {
      throw JSONRPCError(SupervisorError.store(.wrongState(step.job.id, .running)))
    }
    let completed = try await cleanUps(in: .completed, beside: filter)
    selection.add(selection.dependents(among: completed))
  }

  /// Returns the `always` steps in the context of a query.
  private func cleanUps(in status: JobStatus, beside filter: JobQuery) async throws(JSONRPCError) -> [JobRecord] {
    guard filter.contextID != nil else { return [] }
    var (query, found) = (filter, [JobRecord]())
    (query.status, query.cursor) = (status, nil)
    // Enough for any pipeline.
    for _ in 0..<3 {
      let page = try await mapErrors { () async throws(SupervisorError) in try await registry.query(query) }
      found += page.jobs.filter(\.job.rules.always)
      guard let next = page.next else { break }
      query.cursor = next
    }
    return found
  }
}

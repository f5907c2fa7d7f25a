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

  /// Returns the completed `always` steps in the context of a query.
  func completedCleanUps(beside filter: JobQuery) async throws(JSONRPCError) -> [JobRecord] {
    guard filter.contextID != nil else { return [] }
    var (query, found) = (filter, [JobRecord]())
    (query.status, query.cursor) = (.completed, nil)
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

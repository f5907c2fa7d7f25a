// How a retry of single steps finds the steps with `always`. A pipeline has no closing job that lists them.

extension RunControl {
  /// Throws if an `always` step that follows this job is running. A retry would run beside it, and get no clean-up.
  func refuseDuringCleanUp(after id: JobID, of scope: JobScope) async throws(SupervisorError) {
    // If the lookup fails, the retry reports why.
    guard id.possibleRuns.count > 1, let job = try? await routing.details(id, of: scope).record.job, job.isNamedAsStep
    else { return }
    for step in try await cleanUps(of: job.contextID, in: .running) where step.job.options?.after.contains(id) == true {
      throw .store(.wrongState(step.job.id, .running))
    }
  }

  /// Returns the reachable `always` steps of a context.
  package func cleanUps(of context: String, in status: JobStatus) async throws(SupervisorError) -> [JobRecord] {
    var (query, found) = (JobQuery(limit: 1000, parts: []), [JobRecord]())
    (query.contextID, query.status) = (context, status)
    // Enough for any pipeline.
    for _ in 0..<3 {
      let page = try await lists.query(query)
      found += page.jobs.filter(\.job.rules.always)
      guard let next = page.next else { break }
      query.cursor = next
    }
    return found
  }
}

extension Job {
  /// Whether it is named like a step of the pipeline or run that is its context.
  package var isNamedAsStep: Bool { id.rawValue.utf8.starts(with: "\(contextID).".utf8) }
}

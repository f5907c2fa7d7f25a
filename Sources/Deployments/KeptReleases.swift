import EventLoop

/// Drops the earlier releases of this node's runners once no unfinished step names them.
struct KeptReleases: NodeComponent {
  let core: NodeCore
  let lists: JobLists

  /// It also gives a node that has not heard of a deployment yet the time to finish its submissions.
  private static let interval = Duration.seconds(TestDelays.capped(60))

  /// Runs until it is cancelled.
  func run(recordingTo releases: ReleaseControl) async {
    var seen: [RunnerName: Set<String>] = [:]
    while (try? await core.loop.sleep(for: Self.interval)) != nil {
      let own = local.catalog.deployments.all.filter {
        !$0.kept.isEmpty && view.claim(of: $0.runner)?.ownerName == node
      }
      let earlier = exchange(&seen, with: Dictionary(own.map { ($0.runner, Set($0.kept.map(\.id))) }) { $1 })
      for (runner, ids) in seen {
        // After a failure, the next round tries again.
        guard let unused = try? await unused(ids.intersection(earlier[runner] ?? []), by: runner), !unused.isEmpty
        else { continue }
        _ = try? await releases.change(of: runner) { $0.drop(kept: unused) }
      }
    }
  }

  private func unused(_ ids: Set<String>, by runner: RunnerName) async throws(SupervisorError) -> Set<String> {
    var rest = ids
    // This follows a job that moves on between two queries, even into a retry.
    for status in [JobStatus.created, .queued, .running, .queued] where !rest.isEmpty {
      var query = JobQuery(limit: 1000, parts: [])
      (query.runner, query.status) = (runner, status)
      repeat {
        let page = try await lists.query(query)
        guard page.unreachable.isEmpty else { return [] }
        rest.subtract(page.jobs.compactMap(\.job.release))
        query.cursor = page.next
      } while query.cursor != nil && !rest.isEmpty
    }
    return rest
  }
}

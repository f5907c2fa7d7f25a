import EventLoop

/// Drops the earlier releases of this node's runners once no unfinished step names them.
struct KeptReleases: NodeComponent {
  let core: NodeCore
  let lists: JobLists

  /// An idle release stays this long, so a node that has not heard of a deployment yet can finish its submissions.
  private static let interval = Duration.seconds(TestDelays.capped(60))

  /// Reviews a release as soon as it is kept, and then after each interval. It runs until it is cancelled.
  func run(recordingTo releases: ReleaseControl) async {
    let (changes, directory) = (ChangeSignal(on: core.loop), local.catalog.deployments)
    directory.observe { [loop = core.loop] in loop.execute { changes.signal() } }
    var times: [RunnerName: [String: ContinuousClock.Instant]] = [:]
    while !Task.isCancelled {
      let (seen, former) = (changes.count, exchange(&times, with: [:]))
      for known in directory.all where !known.kept.isEmpty && view.claim(of: known.runner)?.ownerName == node {
        let (runner, now) = (known.runner, ContinuousClock.now)
        var due: Set<String> = []
        for id in known.kept.map(\.id) {
          // A former owner may just have found it idle.
          let time = former[runner]?[id] ?? (known.idle.contains(id) ? now + Self.interval : now)
          if time <= now { due.insert(id) }
          times[runner, default: [:]][id] = time <= now ? now + Self.interval : time
        }
        // After a failure, the next review tries again.
        guard !due.isEmpty, let unused = try? await unused(due, by: runner) else { continue }
        _ = try? await releases.change(of: runner) { [due] in $0.review(kept: due, unused: unused) }
      }
      await changes.wait(after: seen, atMost: Self.interval)
      // Records may change in thousands.
      try? await core.loop.sleep(for: .milliseconds(200))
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

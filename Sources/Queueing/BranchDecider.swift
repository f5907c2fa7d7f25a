import EventLoop
import JobModel

/// What the results of a `Branch`'s sources mean for its jobs.
package enum BranchFinding: Equatable, Sendable {
  case run
  case skip(reason: String)
  /// The members of an array take these in order.
  case items([String])
  case failedSource(JobID)
  case unusable(reason: String)
}

/// Has the sources of jobs read once all their dependencies are met. The members of an array share one lookup, and one
/// that fails is repeated without holding up any other.
actor BranchDecider {
  nonisolated var unownedExecutor: UnownedSerialExecutor { live.loop.asUnownedSerialExecutor() }
  private let live: LiveBacklog
  private let requests: Requests<Branch, Result<BranchFinding, SupervisorError>>
  /// The jobs for the next lookup of each branch, and the task that makes it.
  private var lookups: [Branch: (waiting: Set<DependencyOutcomes.Place>, task: Task<Void, Never>)] = [:]
  /// The jobs whose first lookup has not ended.
  private(set) var deciding: Set<DependencyOutcomes.Place> = []

  private static var pause: Duration { .milliseconds(500) }

  init(_ live: LiveBacklog, requests: Requests<Branch, Result<BranchFinding, SupervisorError>>) {
    (self.live, self.requests) = (live, requests)
  }

  func close() { for lookup in lookups.values { lookup.task.cancel() } }

  /// - Parameter handler: called on the loop with the outcome of each job that still waits.
  func decide(
    _ ticket: Backlog.Ticket, by own: Branch, _ handler: @escaping @Sendable (JobDependencies.Outcome) -> Void
  ) {
    var branch = own
    branch.itemFrom?.index = 1
    branch.item = nil
    if lookups[branch] == nil {
      // Clear the origin, which may be the client that submitted the job.
      let task = JobEvent.withoutCaller { [branch] in
        Task(executorPreference: live.loop) { await self.lookUp(branch, handler) }
      }
      lookups[branch] = ([], task)
    }
    lookups[branch]!.waiting.insert(DependencyOutcomes.Place(ticket))
    deciding.insert(DependencyOutcomes.Place(ticket))
  }

  private func lookUp(_ branch: Branch, _ handler: @Sendable (JobDependencies.Outcome) -> Void) async {
    // A job must not use a lookup that began before its dependencies were met: they may have run again since.
    while case let places = exchange(&lookups[branch]!.waiting, with: []), !places.isEmpty, !Task.isCancelled {
      let answer = await requests.ask(branch)
      deciding.subtract(places)
      let waiting = places.filter { live.dependent(at: $0) != nil }
      guard case .success(let finding)? = answer else {
        if case .failure(let error)? = answer {
          live.loop.taskFailures.noteRetry(to: "read a condition or list", "\(error)")
        }
        lookups[branch]!.waiting.formUnion(waiting)
        live.changed()
        try? await live.loop.sleep(for: Self.pause)
        continue
      }
      for place in waiting { handler(.decided(place.id, finding)) }
      live.changed()
    }
    lookups[branch] = nil
  }
}

import EventLoop

/// Finds the runners of this node whose jobs keep failing, or wait for a job that exists nowhere.
struct JobProblems: NodeComponent, ProblemDetector {
  let core: NodeCore

  func problems(in check: ProblemCheck) async -> [Problem] {
    func isOwned(_ name: RunnerName) -> Bool { view.claim(of: name)?.owner == node.member }
    local.failingJobs.inherit(check.known, at: .now, except: isOwned)
    return await local.failingJobs.problems(at: .now, of: isOwned)
      + missingDependencies(known: check.known.filter { $0.kind == .dependencyMissing })
  }

  /// A dependency may be submitted after its dependents, so a missing one is no problem at first.
  private static let missingDependencySeconds = TestDelays.capped(900)

  private static func cause(_ job: JobID, waitingFor missing: JobID) -> String {
    "job \"\(job)\" waits for job \"\(missing)\", which does not exist"
  }

  /// - Parameter known: the job that each of these names has waited long enough already.
  private func missingDependencies(known: [Problem]) async -> [Problem] {
    var waits = await local.dependencies.waitsForMissingJobs(longerThan: .seconds(Self.missingDependencySeconds))
    if !known.isEmpty {
      waits += await local.dependencies.waitsForMissingJobs(longerThan: .zero).filter { wait in
        known.contains { $0.cause.hasPrefix(Self.cause(wait.dependent.id, waitingFor: wait.missing)) }
      }
    }
    var problems: [Problem] = []
    for (runner, waits) in Dictionary(grouping: waits, by: \.dependent.runner) {
      var missing = Dictionary(waits.map { ($0.dependent.id, $0.missing) }, uniquingKeysWith: min)
        .sorted { $0.key < $1.key }[...]
      // A failover may have lost the waiting job too, which then could not even be stopped.
      while let id = missing.first?.key, await local.runners[runner]?.queue.withdrawIfLost(id) == true {
        missing.removeFirst()
      }
      guard let first = missing.popFirst() else { continue }
      problems.append(
        Problem(
          .dependencyMissing, subject: runner.rawValue, runner: runner,
          cause: Self.cause(first.key, waitingFor: first.value)
            + (missing.isEmpty ? "" : "; \(missing.count) more of the runner's jobs wait for missing jobs"),
          remedy: "submit the missing job, or stop the waiting one"))
    }
    return problems
  }
}

import EventLoop
import Gossip

/// Finds the stopped runners that hold back work.
package actor StoppedRunners: NodeActor, ProblemDetector {
  package nonisolated let core: NodeCore
  /// This node's runners that hold back work.
  private var holding: [RunnerName] = []
  private var nextSearch = ContinuousClock.now

  private static var searchInterval: Duration { .seconds(5) }

  init(_ core: NodeCore) { self.core = core }

  /// The cluster's stopped runners, sorted.
  package nonisolated var names: [RunnerName] {
    view.ownership.claims.compactMap { $1.state == .stopped ? $0 : nil }.sorted()
  }

  /// Says what those of these stopped runners hold back that hold back anything.
  package nonisolated func findings(about names: [RunnerName], withQueuedJobs waiting: Set<RunnerName>) -> [Problem] {
    // The runners of a queue execute each other's jobs.
    let served =
      waiting.isEmpty ? [] : Set(view.ownership.claims.values.filter { $0.state != .stopped }.map(\.queueName))
    return names.compactMap { name in
      let hasJobs = waiting.contains(name) && view.claim(of: name).map { !served.contains($0.queueName) } == true
      let down = local.catalog.services.services(of: name).filter { !$0.shouldRun && !$0.isStopped && $0.count > 0 }
      var effects = hasJobs ? ["its queued jobs do not start"] : []
      if let first = down.first?.name {
        effects.append("service \(first) \(down.count > 1 ? "and \(down.count - 1) more are" : "is") down")
      }
      if effects.isEmpty { return nil }
      return Problem(
        .runnerStopped, subject: name.rawValue, runner: name, cause: effects.joined(separator: ", and "),
        remedy: hasJobs
          ? "stop any outdated jobs with `job stop --runner \(name)`, then run `runner start \(name)`"
          : "run `runner start \(name)`, or `service stop` if the services are meant to be down")
    }
  }

  package func problems(in check: ProblemCheck) async -> [Problem] {
    var candidates = holding
    if nextSearch <= .now { (candidates, nextSearch) = (names, .now + Self.searchInterval) }
    var (own, waiting) = ([RunnerName](), Set<RunnerName>())
    for runner in await local.runners(named: candidates) where await runner.state != .running {
      own.append(runner.name)
      if await runner.queue.countInMemory != 0 { waiting.insert(runner.name) }
    }
    let found = findings(about: own, withQueuedJobs: waiting)
    holding = found.compactMap(\.runner)
    return found
  }
}

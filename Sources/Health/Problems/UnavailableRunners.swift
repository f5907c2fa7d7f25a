import EventLoop
import Gossip
import Synchronization

/// Probes the owners of the runners whose calls have failed on this node, and reports those that stay out of reach.
actor UnavailableRunners: NodeActor, ProblemDetector {
  nonisolated let core: NodeCore
  private nonisolated let router: Router
  private var isProbing = false

  private static var maximumProblems: Int { 20 }

  init(_ core: NodeCore, _ router: Router) { (self.core, self.router) = (core, router) }

  func problems(in check: ProblemCheck) -> [Problem] {
    let isExcused = check.outage != nil || core.lifecycle.isPausedForMove
    let (suspects, lasting) = router.failures.withLock { failures in
      for name in failures.runners where isExcused || expectedOwner(of: name) == nil { failures.forget(name) }
      return (failures.runners, failures.lasting)
    }
    // A probe can take seconds, for which the other checks must not wait.
    if !suspects.isEmpty, !exchange(&isProbing, with: true) { core.tasks.start { await self.probe(suspects) } }
    return lasting.sorted { $0.key < $1.key }.prefix(Self.maximumProblems).compactMap { name, error in
      expectedOwner(of: name).map { problem(of: name, on: $0, error) }
    }
  }

  /// Returns `nil` if the runner was removed, or if `node_down` reports its owner.
  private nonisolated func expectedOwner(of name: RunnerName) -> NodeName? {
    guard let claim = view.claim(of: name) else { return nil }
    let ownership = view.ownership
    let isReported = ownership.members[claim.owner]?.state == .failed && !ownership.replaced.contains(claim.owner)
    return isReported ? nil : claim.ownerName
  }

  private func probe(_ names: [RunnerName]) async {
    defer { isProbing = false }
    _ = await names.concurrentMap(atOnce: 256, on: core.loop) { [router] name in
      var failure: SupervisorError?
      do throws(SupervisorError) {
        let owner = try router.owner(of: name)
        try router.requirePresent(owner, of: name)
        _ = try await router.ask(owner, within: .seconds(5), "runner \(name)") {
          try await $0.call(Calls.settings, name)
        }
      } catch {
        failure = error
      }
      router.failures.withLock { $0.noteProbe(of: name, error: failure, at: .now) }
    }
  }

  private func problem(of name: RunnerName, on owner: NodeName, _ error: SupervisorError) -> Problem {
    let (reason, remedy) =
      if !view.isPresent(owner.member) {
        ("its owner \(owner) is gone, and no node has taken over", "start a node that may own the runner")
      } else if error.isUnreachable {
        ("\(error)", "repair the network between \(node) and \(owner), or restart \(owner)")
      } else {
        ("its owner \(owner) does not serve it", "read the log of \(owner), and restart that node")
      }
    return Problem(
      .runnerUnavailable, subject: name.rawValue, runner: name,
      cause: "calls from \(node) have failed for a minute: \(reason)", remedy: remedy)
  }
}

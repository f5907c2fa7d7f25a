/// Finds one family of problems. `ProblemMonitor` calls it every second, so it must not wait long.
package protocol ProblemDetector: Sendable {
  func problems(in check: ProblemCheck) async -> [Problem]
}

/// What all detectors know in one check.
package struct ProblemCheck: Sendable {
  /// Why the shared store is down, which explains many other failures; `nil` if it is not.
  let outage: String?
  /// The problems that were open at an earlier process or owner, or that webhooks know as open. They continue, although
  /// this process has seen less evidence than would open them.
  let known: [Problem]

  func subjects(of kind: Problem.Kind) -> Set<String> { Set(known.filter { $0.kind == kind }.map(\.subject)) }
}

// The parts of lower modules that find problems themselves.

extension ServiceKeeper: ProblemDetector {
  package func problems(in check: ProblemCheck) async -> [Problem] { await problems(known: check.known.subjectsByKind) }
}

extension ReleaseControl: ProblemDetector {
  package func problems(in check: ProblemCheck) async -> [Problem] { await problems(known: check.known) }
}

extension HealthGossip: ProblemDetector {
  /// This node's own faults, and the nodes and workers that fail the jobs of its queues.
  package func problems(in check: ProblemCheck) -> [Problem] {
    problems + local.execution.detours.assumeIsolated { $0.problems }
  }
}

/// Finds the results that cannot be delivered.
struct SpooledResults: NodeComponent, ProblemDetector {
  let spool: ResultSpool
  let core: NodeCore

  func problems(in check: ProblemCheck) async -> [Problem] {
    guard check.outage == nil, let held = await spool.problem(of: node, isPresent: { view.isPresent($0.member) }) else {
      return []
    }
    return [held]
  }
}

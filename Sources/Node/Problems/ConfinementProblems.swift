import Supervisor

/// Finds that a node cannot confine its jobs, although a key that is not an admin's can submit them.
struct ConfinementProblems: ProblemDetector {
  private let node: NodeName
  private let confinement: AutomaticConfinement?

  init(context: RunnerContext) { (node, confinement) = (context.settings.node, context.executors.automatic) }

  func problems(in check: ProblemCheck) async -> [Problem] {
    guard let confinement, confinement.hasStarted, !confinement.obstacles.isEmpty else { return [] }
    return [
      Problem(
        .jobsUnconfined, subject: node.rawValue,
        cause: confinement.obstacles.joined(separator: ". "),
        remedy: "fix that and restart the node, or set jobs.confine to false if you trust every key like an admin's")
    ]
  }
}

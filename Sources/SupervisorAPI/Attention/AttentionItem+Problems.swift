import Supervisor

extension AttentionItem {
  /// Words a problem of `cluster.problems`.
  init(_ open: OpenProblem, for grant: Grant) {
    let problem = open.problem
    let named = problem.kind == .queueUnserved ? MessageText.unplaceableJob(in: problem.cause) : nil
    self.init(
      kind: problem.kind.rawValue, subject: problem.subject,
      text: named.map { "Job \($0.id) cannot run" } ?? Self.headline(of: open),
      detail: "\(named?.reason ?? problem.cause). Remedy: \(grant.remedy(for: problem)).", since: open.since,
      isCritical: problem.kind.row.isCritical && !problem.concernsOneJob,
      see: problem.reference)
  }

  private static func headline(of open: OpenProblem) -> String {
    let problem = open.problem
    if problem.concernsOneJob { return "A job in the queue of \(problem.subject) cannot run" }
    // The subject comes last, since it may be a user's text with braces.
    return problem.kind.row.headline.replacing("{nodes}", with: some(of: open.reporters))
      .replacing("{subject}", with: problem.subject)
  }
}

extension Problem {
  /// Whether a job's own executor, resources or labels keep it from running, while the rest of its queue can run.
  var concernsOneJob: Bool { kind == .queueUnserved && (namesJob || MessageText.isUnplaceable(cause)) }

  var namesJob: Bool { kind == .queueUnserved && MessageText.unplaceableJob(in: cause) != nil }
}

extension Grant {
  func allows(_ problem: Problem) -> Bool { problem.runner.map(allows) ?? allowsAllRunners }

  func remedy(for problem: Problem) -> String { allowsAllRunners ? problem.remedy : problem.limitedRemedy }
}

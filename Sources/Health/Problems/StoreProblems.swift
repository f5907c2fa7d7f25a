import EventLoop
import Synchronization

/// Finds an outage of the database, what it has cost, and the background tasks that keep failing without one.
struct StoreProblems: NodeComponent, ProblemDetector {
  let core: NodeCore

  func problems(in check: ProblemCheck) -> [Problem] {
    let losses = local.leaseLosses.withLock { $0.problems(at: .now) }
    guard let outage = check.outage else { return losses + failingTasks }
    core.loop.taskFailures.excuseRecent()
    // All nodes use one subject, so that an outage is one problem.
    let remedy = "repair the PostgreSQL server or the network to it; nodes reconnect by themselves"
    return [Problem(.databaseUnavailable, subject: "database", cause: outage, remedy: remedy)] + losses + failingTasks
  }

  private var failingTasks: [Problem] {
    core.loop.taskFailures.lasting().map { failure in
      let cause = "cannot \(failure.purpose): \(failure.reason)"
      let remedy = "correct that cause; the node keeps trying"
      guard failure.isRetention else {
        return Problem(.housekeepingFailing, subject: node.rawValue, cause: cause, remedy: remedy)
      }
      return Problem(
        .retentionFailing, subject: local.store.asShared == nil ? node.rawValue : "database", cause: cause,
        remedy: "\(remedy), and the store grows meanwhile")
    }
  }
}

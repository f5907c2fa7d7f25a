import JSONRPC
import Supervisor

/// Failed jobs whose errors differ only in numbers, such as ids, ports and times.
struct FailureGroup {
  private let reason: FailureReason
  private var latest: JobRecord
  private(set) var count = 0
  private var runners: Set<RunnerName> = []

  /// Groups jobs by reason, the largest group first. Leaves out those that failed because of another of them.
  static func all(of jobs: [JobRecord]) -> [FailureGroup] {
    var groups: [FailureGroup] = []
    var indices: [[UInt8]: Int] = [:]
    let ids = Set(jobs.map(\.job.id))
    for job in jobs.sorted(by: { $0.updatedAt > $1.updatedAt }) {
      guard case .error(let error)? = job.result else { continue }
      if let dependency = job.failedDependency, ids.contains(dependency) { continue }
      let reason = FailureReason(error)
      let key = Array(job.status.rawValue.utf8) + reason.pattern
      let index = indices[key] ?? groups.count
      indices[key] = index
      if index == groups.count { groups.append(FailureGroup(reason: reason, latest: job)) }
      groups[index].count += 1
      groups[index].runners.insert(job.job.runner)
    }
    return groups.sorted { $0.count > $1.count }
  }

  private init(reason: FailureReason, latest: JobRecord) { (self.reason, self.latest) = (reason, latest) }

  var json: JSON {
    [
      "reason": .string(reason.text), "count": .int(Int64(count)), "status": .string(latest.status.rawValue),
      "runners": .array(runners.sorted().map { .string($0.rawValue) }), "last_at": .time(latest.completedAt),
      "job_id": .string(latest.job.id.rawValue), "search": .string(reason.literal),
    ]
  }
}

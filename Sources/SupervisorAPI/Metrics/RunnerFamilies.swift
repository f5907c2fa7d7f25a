import Supervisor

/// The per-runner metrics. To bound cardinality, only the first runners by name get their own samples; the rest are
/// summed in a sample without a runner label.
struct RunnerFamilies {
  private let all: [RunnerStatus]
  /// The runners that get samples of their own.
  private let named: ArraySlice<RunnerStatus>
  private let others: ArraySlice<RunnerStatus>

  /// - Parameters:
  ///   - statuses: in the order of their names.
  ///   - maximum: how many runners have samples of their own.
  init(_ statuses: [RunnerStatus], maximum: Int) {
    all = statuses
    named = statuses.prefix(maximum)
    others = statuses.dropFirst(maximum)
  }

  var families: [Metrics.Family] {
    let countsByStatus: [(String, (EndedJobs) -> Int)] = [
      ("completed", { $0.completed }), ("failed", { $0.failed }), ("timeout", { $0.timeout }),
    ]
    var ended: [Metrics.Sample] = named.flatMap { status in
      countsByStatus.map { name, count in
        ([("runner", status.name.rawValue), ("status", name)], Double(count(status.ended)))
      }
    }
    for (name, count) in countsByStatus where !others.isEmpty {
      ended.append(([("status", name)], Double(others.reduce(0) { $0 + count($1.ended) })))
    }
    // Runners that share a queue report the same backlog, so count each queue once.
    let queues = Dictionary(others.map { ($0.queue, $0.queued) }, uniquingKeysWith: { first, _ in first })
    return [
      .init("hero_runners", "gauge", "Runners that live on this node.", Double(all.count)),
      .init("hero_runner_up", "gauge", "1 while the runner takes jobs.", samples { $0.state == .running ? 1 : 0 }),
      .init(
        "hero_jobs_queued", "gauge", "Jobs waiting in the runner's queue.",
        samples(\.queued, others: queues.values.reduce(0, +))),
      .init(
        "hero_jobs_running", "gauge", "Jobs that the runner executes now.",
        samples(\.running, others: others.reduce(0) { $0 + $1.running })),
      .init("hero_jobs_ended_total", "counter", "Jobs that ended since the runner came to this node.", ended),
    ]
  }

  private func samples(_ value: (RunnerStatus) -> Int, others sum: Int? = nil) -> [Metrics.Sample] {
    let samples: [Metrics.Sample] = named.map {
      ([("runner", $0.name.rawValue), ("queue", $0.queue.rawValue)], Double(value($0)))
    }
    guard let sum, !others.isEmpty else { return samples }
    return samples + [([], Double(sum))]
  }
}

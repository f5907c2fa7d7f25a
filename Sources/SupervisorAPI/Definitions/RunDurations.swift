import JSONRPC
import Supervisor

/// How long a schedule's completed runs took, in seconds. Failed runs end early, and would distort the figures.
struct RunDurations {
  private let count: Int
  private let last, median, maximum: Double

  /// Takes runs with the newest first. Fails if none has completed.
  init?(_ runs: [ScheduleRun]) {
    let all: [Int] = runs.filter { $0.outcome == JobStatus.completed.rawValue }.compactMap(\.milliseconds)
    guard let newest = all.first else { return nil }
    let sorted = all.sorted().map { Double($0) }
    count = all.count
    last = Double(newest) / 1000
    median = (sorted[(all.count - 1) / 2] + sorted[all.count / 2]) / 2000
    maximum = sorted[all.count - 1] / 1000
  }

  var json: JSON {
    [
      "runs": .int(Int64(count)), "last_seconds": .double(last), "median_seconds": .double(median),
      "max_seconds": .double(maximum),
    ]
  }

  /// Uses the recorded runs, so that a scrape reads no store and every node gives the same values.
  static func family(of schedules: ScheduleDirectory) -> Metrics.Family {
    let samples = schedules.all.flatMap { entry -> [Metrics.Sample] in
      let name = entry.schedule.name
      guard let found = RunDurations(schedules.notes(of: name).runs) else { return [] }
      let values: [(String, Double)] = [("last", found.last), ("median", found.median), ("max", found.maximum)]
      return values.map { run, seconds -> Metrics.Sample in ([("schedule", name.rawValue), ("run", run)], seconds) }
    }
    return .init(
      "hero_schedule_duration_seconds", "gauge", "How long the recent completed runs of a schedule took.", samples)
  }
}

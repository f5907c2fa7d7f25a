import JobModel

/// Remembers where each runner's backlog began at the last scan (its floor), so that the next scan can start there.
///
/// The index of unfinished jobs keeps a dead entry for every state that a job has left, for as long as any transaction
/// on the server (a backup, a report) may still see it. A scan from the start walks over all of them.
///
/// New jobs get ever higher positions, so only a requeued job, which keeps its position, can wait below the floor.
/// Requeues are reported through `rewind`. Because such a notification can be lost, a full scan runs periodically.
///
/// The search for running jobs of dead nodes avoids that index too. Only a runner's owner starts its jobs. So once this
/// process owns a runner and has read its backlog, other processes can be running only the jobs that this read showed
/// as theirs. The IDs of those jobs are kept here, and the search looks them up by primary key.
struct BacklogFloors {
  private struct Entry {
    /// No job waits below this position.
    var floor: Int64
    /// Jobs that other processes were running.
    var elsewhere: Set<JobID>
  }
  private var entries: [RunnerName: Entry] = [:]
  /// The highest position that this process has assigned.
  private var lastPosition: Int64 = 0
  private var scanCount = 0
  /// Counts the calls of `rewind`. A scan that began at a lower count may have missed a requeued job, so it must not
  /// raise a floor.
  private(set) var rewinds = 0

  private static let scansBetweenFullScans = 20

  /// The inputs of one scan.
  struct Scan {
    /// The position at which to start, by runner. A runner without an entry needs a full scan.
    let floors: [RunnerName: Int64]
    /// The jobs that other processes were running when the backlogs were last read.
    let elsewhere: [JobID]
    /// The highest position that this process had assigned when the scan began.
    fileprivate let lastPosition: Int64
    fileprivate let rewinds: Int
  }

  /// Counts a scan and returns its inputs, periodically resetting the floors first.
  mutating func nextScan() -> Scan {
    scanCount += 1
    if scanCount % Self.scansBetweenFullScans == 0 { rewindAll() }
    return scan
  }

  /// The inputs for a scan that starts now.
  var scan: Scan {
    Scan(
      floors: entries.mapValues(\.floor), elsewhere: entries.values.flatMap(\.elsewhere), lastPosition: lastPosition,
      rewinds: rewinds)
  }

  /// Records a position that this process has committed.
  mutating func assigned(_ position: Int64?) { lastPosition = max(lastPosition, position ?? 0) }

  /// Sets these runners' floors, and notes which jobs other processes run, from a consistent read of their backlogs.
  /// - Parameter rewinds: the value of `rewinds` when the read began.
  mutating func read(_ runners: [RunnerName], _ backlog: SharedBacklog, since rewinds: Int) {
    let heads = Dictionary(backlog.waiting.map { ($0.runner, $0.position) }, uniquingKeysWith: { first, _ in first })
    let elsewhere = Dictionary(grouping: backlog.running.filter { !$0.isMine }, by: \.runner)
    for runner in runners {
      let floor = heads[runner] ?? entries[runner]?.floor ?? 0
      entries[runner] = Entry(
        floor: rewinds == self.rewinds ? floor : 0, elsewhere: Set((elsewhere[runner] ?? []).map(\.id)))
    }
  }

  /// Advances the floors to the first waiting jobs that a scan found, unless `rewind` was called since the scan began.
  ///
  /// The floor of an empty backlog advances to the highest position that this process had assigned before the scan.
  mutating func found(_ first: [WaitingJob], by scan: Scan) {
    guard scan.rewinds == rewinds else { return }
    var heads: [RunnerName: Int64] = [:]
    for job in first { heads[job.runner] = job.position }
    for (runner, floor) in scan.floors where entries[runner] != nil {
      entries[runner]!.floor = heads[runner] ?? max(floor, scan.lastPosition)
    }
  }

  /// Lowers a runner's floor to a requeued job's position, or to 0 if the position is unknown.
  mutating func rewind(_ runner: RunnerName, at position: Int64?) {
    rewinds += 1
    guard let entry = entries[runner] else { return }
    entries[runner]!.floor = min(entry.floor, position ?? 0)
  }

  /// Resets all floors, in case a requeue notification was lost.
  mutating func rewindAll() {
    for runner in entries.keys { rewind(runner, at: nil) }
  }

  mutating func forget(_ runners: [RunnerName]) {
    for runner in runners { entries[runner] = nil }
  }
}

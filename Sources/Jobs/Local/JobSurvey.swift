import Cluster

/// The job at the head of a runner's queue.
package struct QueueWait: Sendable {
  package let runner: RunnerName
  package let since: Timestamp
  /// Its age on the clock of its own store.
  package let milliseconds: Int
}

extension QueueWait: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(runner)
    writer.add(since)
    writer.add(milliseconds)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(runner: try reader.value(), since: try reader.value(), milliseconds: try reader.value())
  }
}

/// Supplies this node's part of counts, waits and schedule outcomes.
package actor JobSurvey: NodeActor {
  package nonisolated let core: NodeCore

  init(_ core: NodeCore) { self.core = core }

  /// Counts the matching jobs, up to `query.limit` for each state unless the store knows the total.
  func count(_ query: JobQuery) async throws(JobStoreError) -> JobCounts {
    let (store, statuses) = (core.store, query.status.map { [$0] } ?? JobStatus.allCases)
    var (found, limit) = (JobCounts(), min(query.limit, 1 << 30))
    if query.callerID == nil, query.contextID == nil, query.minimumAttempts == nil, query.createdFrom == nil,
      query.createdBefore == nil
    {
      let runners = if let selected = query.selectedRunners { selected } else { try await store.runnersWithJobs() }
      found.counts = await totals(of: runners).filter { statuses.contains($0.key) }
      limit = max(limit, 10_000)
    }
    let rest = statuses.filter { found.counts[$0] == nil }
    for (status, count) in try await PagedScan(store: store).count(query, statuses: rest, limit: limit + 1) {
      found.counts[status] = min(count, limit)
      if count > limit { found.capped.insert(status) }
    }
    return found
  }

  /// Returns the totals that the store keeps, without those that it cannot supply in time.
  private func totals(of runners: [RunnerName]) async -> [JobStatus: Int] {
    var totals: [JobStatus: Int] = [:]
    totals[.queued] = try? await core.store.countWaiting(of: runners)
    guard let counts = try? await core.store.endedJobs(of: runners).values, !counts.contains(where: \.isLowerBound)
    else { return totals }
    let ended = counts.reduce(EndedJobs(), +)
    (totals[.completed], totals[.failed], totals[.timeout]) = (ended.completed, ended.failed, ended.timeout)
    return totals
  }

  /// - Parameter runners: `nil` for all local runners.
  func oldestWait(of runners: [RunnerName]?) async -> QueueWait? {
    let hosted = await local.runners
    var oldest: QueueWait?
    for name in runners ?? hosted.keys.sorted() {
      guard let since = await hosted[name]?.queue.waitingSince(), oldest.map({ since < $0.since }) ?? true else {
        continue
      }
      let age = core.store.time.now.milliseconds - since.milliseconds
      oldest = QueueWait(runner: name, since: since, milliseconds: Int(max(0, age)))
    }
    return oldest
  }

  /// Returns the latest stored jobs of each schedule.
  package func jobs(of schedules: [ScheduleName], until time: Int64? = nil, limit: Int) async throws(JobStoreError)
    -> [JobSummary]
  {
    let latest = time ?? ScheduleRun.latestTime(at: core.store.time.now.milliseconds / 1000)
    return try await core.store.datedJobs(
      prefixes: schedules.map { "\($0)@" }, times: (Schedule.idSuffix(at: 0), Schedule.idSuffix(at: latest)),
      limit: min(max(limit, 1), ScheduleRun.maximumKept))
  }
}

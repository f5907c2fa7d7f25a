import Cluster
import EventLoop
import Gossip

/// Stops the runs that `overlap: replace` has missed. A firing knows only the previous run, and passes it over if its
/// node is down. The runner's owner therefore searches the stores after each firing and each change of members.
struct ReplacedRuns: Sendable {
  let registry: RunnerRegistry

  /// What a search depends on.
  private struct Occasion: Equatable, Sendable {
    let runner: RunnerName
    /// The time of the latest firing that has a job.
    let time: Int64
    let peers: Set<NodeName>
  }

  private static var interval: Duration { .seconds(1) }
  /// Schedules in one call.
  private static var batch: Int { 200 }

  /// Runs until it is cancelled.
  func run() async {
    var (searched, settled): ([ScheduleName: Occasion], [ScheduleName: Occasion]) = ([:], [:])
    var (changes, wasDue) = (ScheduleChanges(), false)
    await registry.loop.repeating(every: Self.interval, first: .zero) {
      let isQuiet = changes.take(from: registry)?.isEmpty == true && !wasDue
      let current = isQuiet ? [:] : occasions()
      let due = current.filter { settled[$0.key] != $0.value }
      wasDue = !due.isEmpty
      if due.isEmpty {
        _ = await registry.view.change(within: nil)
      } else if await stopRuns(before: due) {
        // One search can miss a job that moves between stores.
        settled = current.filter { searched[$0.key] == $0.value }
        searched = current
      }
    }
  }

  private func occasions() -> [ScheduleName: Occasion] {
    if registry.catalog.isHeld { return [:] }
    let (peers, now) = (Set(registry.view.ownership.peers), registry.scheduleTime)
    var found: [ScheduleName: Occasion] = [:]
    for entry in registry.schedules.all where entry.schedule.overlap == .replace {
      let runner = entry.schedule.job.runner
      guard registry.isOwner(of: runner), let time = entry.last?.jobTime, time != Firing.noJob, time <= now else {
        continue
      }
      found[entry.schedule.name] = Occasion(runner: runner, time: time, peers: peers)
    }
    return found
  }

  /// - Returns: `false` if it must be repeated.
  private func stopRuns(before due: [ScheduleName: Occasion]) async -> Bool {
    guard let found = try? await candidates(of: due) else { return false }
    var older: [JobID: RunnerName] = [:]
    for job in found.values where !job.status.isFinal {
      guard let (name, time) = Schedule.firing(of: job.id), let latest = due[name] else { continue }
      if job.runner == latest.runner, time < latest.time { older[job.id] = job.runner }
    }
    let haveEnded = await Array(older).concurrentMap(atOnce: 64) { await self.stop($0.key, of: $0.value) }
    return !haveEnded.contains(false) && !found.unreachable.contains { registry.view.isPresent($0.member) }
  }

  private func stop(_ id: JobID, of runner: RunnerName) async -> Bool {
    do throws(SupervisorError) { try await registry.stop(scheduled: id, of: runner) } catch {
      return !error.isTransient
    }
    return true
  }

  /// Returns each store's latest jobs of these schedules, and all running jobs of their runners.
  private func candidates(of due: [ScheduleName: Occasion]) async throws -> Router.Answers<JobSummary> {
    var found = Router.Answers<JobSummary>()
    let all = Array(due.keys)
    for start in stride(from: 0, to: all.count, by: Self.batch) {
      let names = Array(all[start...].prefix(Self.batch))
      let latest = try await registry.lists.askStores {
        try await $0.call(Calls.scheduledJobs, (of: names, limit: ScheduleRun.maximumKept))
      }
      found.values += latest.values.joined()
      found.unreachable += latest.unreachable
    }
    var query = JobQuery(limit: 1000, parts: [])
    query.runners = Set(due.values.map(\.runner))
    query.status = .running
    repeat {
      let page = try await registry.lists.query(query)
      found.values += page.jobs.map { JobSummary($0) }
      found.unreachable += page.unreachable
      query.cursor = page.next
    } while query.cursor != nil
    return found
  }
}

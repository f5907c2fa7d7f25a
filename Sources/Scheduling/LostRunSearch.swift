import EventLoop
import Gossip
import Logging

/// Finds the runs of schedules that a failed node has on its disk, and notes them as lost. A shared store loses none.
actor LostRunSearch {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let logger: Logger
  private var owners: [RunnerName: Owners] = [:]
  /// The members that were not seen to leave in good order.
  private var known: Set<MemberName> = []
  /// Until when each forgotten member is searched for. It may be forgotten before its runners have moved.
  private var forgotten: [MemberName: ContinuousClock.Instant] = [:]
  private var gone: Set<MemberName> = []
  /// When `gone` last changed, in seconds since 1970. Later runs are on live nodes.
  private var goneAt: Int64 = 0
  /// The runs that were accounted for since `gone` last changed.
  private var checked: [ScheduleName: Set<Int64>] = [:]

  /// The nodes that were seen to own a runner.
  private struct Owners {
    var names: Set<MemberName> = []
    var epoch: UInt64 = 0
    /// Up to this time, the runner may also have had owners that were not seen.
    var uncertainUntil: Int64 = 0
  }

  init(_ registry: RunnerRegistry, logger: Logger) { (self.registry, self.logger) = (registry, logger) }

  /// Runs until it is cancelled.
  func run() async {
    if registry.routing.storeHasAllJobs { return }
    var (changes, isSearched) = (ScheduleChanges(), false)
    await registry.loop.repeating("search for lost runs", every: .milliseconds(500), first: .zero, logger: logger) {
      let (seen, formerlyGone) = (registry.view.changeCount, gone)
      noteMembers()
      if changes.take(from: registry)?.isEmpty != true || gone != formerlyGone { isSearched = false }
      if !gone.isEmpty, !isSearched {
        for entry in registry.schedules.all { try await search(entry) }
        isSearched = true
      }
      if registry.view.changeCount == seen { _ = await registry.view.change(within: gone.isEmpty ? nil : .seconds(5)) }
    }
  }

  private func noteMembers() {
    let ownership = registry.view.ownership
    owners = owners.filter { ownership.claims[$0.key] != nil }
    let now = registry.scheduleTime
    for (runner, claim) in ownership.claims {
      var seen = owners[runner] ?? Owners()
      if claim.epoch > seen.epoch + 1 { seen.uncertainUntil = now }
      seen.names.insert(claim.owner)
      seen.epoch = claim.epoch
      owners[runner] = seen
    }
    for name in known where ownership.members[name] == nil { forgotten[name] = .now + .seconds(60) }
    forgotten = forgotten.filter { $0.value > .now && ownership.members[$0.key] == nil }
    known = Set(ownership.members.values.filter { $0.state != .left }.map(\.name))
    let current = Set(ownership.members.values.filter { $0.state == .failed }.map(\.name)).union(forgotten.keys)
    if current != gone { (gone, goneAt, checked) = (current, now, [:]) }
  }

  private func search(_ entry: ScheduleDirectory.Entry) async throws(SupervisorError) {
    let (name, runner) = (entry.schedule.name, entry.schedule.job.runner)
    var firings = registry.schedules.recentFirings[name]
    // A node may fail after creating the job, but before it marks the firing as done.
    if let last = entry.last, !last.isDone, let author = entry.author, gone.contains(author) {
      firings[last.time] = author
    }
    checked[name]?.formIntersection(firings.keys)
    let unchecked = firings.filter { checked[name]?.contains($0.key) != true }
    guard !unchecked.isEmpty, registry.view.keepsRunNotes(of: runner) else { return }
    for (time, author) in unchecked {
      let (id, notes) = (Schedule.id(of: name, at: time), registry.schedules.runNotes)
      let nodes = possibleHolders(ofRunAt: time, of: runner, firedBy: author)
      if !nodes.isEmpty, notes[id] == nil, mayBeUnfinished(at: time, entry), try await isOutOfReach(id) {
        let names = nodes.map(\.nodeName).sorted()
        try await notes.add(RunNote(.lost, run: id, runner: runner, nodes: names, at: registry.scheduleTime))
        logger.error("a scheduled run is on a node that is down", metadata: ["job": "\(id)", "nodes": "\(names)"])
      }
      checked[name, default: []].insert(time)
    }
  }

  private func possibleHolders(ofRunAt time: Int64, of runner: RunnerName, firedBy author: MemberName?) -> Set<
    MemberName
  > {
    if let author, gone.contains(author) { return [author] }
    guard time <= goneAt, let seen = owners[runner] else { return [] }
    let former = gone.intersection(seen.names)
    return former.isEmpty && time <= seen.uncertainUntil ? gone : former
  }

  /// Whether a run has no recorded outcome, although the record would still have it.
  private func mayBeUnfinished(at time: Int64, _ entry: ScheduleDirectory.Entry) -> Bool {
    let recorded = registry.schedules.notes(of: entry.schedule.name).runs
    if recorded.contains(where: { $0.time == time }) { return false }
    if recorded.count < ScheduleRun.maximumKept || recorded.contains(where: { $0.time < time }) { return true }
    // Skipped firings push older outcomes out of the record. Only the last run before them can have caused the skips.
    let older = registry.schedules.recentFirings[entry.schedule.name].keys.filter { $0 < recorded.last!.time }
    return time == older.max() && recorded.allSatisfy { $0.outcome == FiringOutcome.skipped.rawValue }
  }

  private func isOutOfReach(_ id: JobID) async throws(SupervisorError) -> Bool {
    do throws(SupervisorError) { _ = try await registry.jobs.summary(id) } catch {
      switch error {
      case .store(.notFound): return true
      case .ownerUnreachable(let nodes, _) where !nodes.contains(where: { registry.view.isPresent($0.member) }):
        return true
      default: throw error
      }
    }
    return false
  }
}

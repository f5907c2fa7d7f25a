import JobModel

/// What it takes to bring the stored jobs of a run in line with its present definition.
package struct ResumePlan: Sendable {
  /// A time and the node whose clock gave it.
  package typealias Stamp = (node: String, time: Timestamp)

  package struct Stored: Sendable {
    package let job: Job
    package let status: JobStatus
    /// The ends after which a user retried it.
    package var formerEnds: [JobStatus] = []
    /// Of the last attempt.
    package var started, ended: Stamp?
    /// Whether it has completed under another release than its runner's current one.
    package var hasOtherRelease = false
    /// Whether it is a member of a computed array without an item, and not the first.
    package var isUnused = false

    package init(_ job: Job, _ status: JobStatus) { (self.job, self.status) = (job, status) }

    fileprivate var followsFailures: Bool { job.options?.onFailure == .run }

    /// Whether this job has not seen the dependency's latest result; `nil` if only two nodes' clocks could tell.
    fileprivate func predates(_ dependency: Stored) -> Bool? {
      guard status == .completed else { return false }
      guard dependency.status == .completed else { return true }
      guard dependency.formerEnds.contains(where: { $0 == .completed || followsFailures }) else { return false }
      guard let started, let ended = dependency.ended, started.node == ended.node else { return nil }
      return started.time < ended.time
    }
  }

  /// Why a completed step loses its result.
  package enum Reason: Hashable, Sendable {
    case requested
    case changed(fields: [String])
    /// This dependency runs again.
    case follows(JobID)
    /// It may not have seen the latest result of this dependency.
    case predates(JobID)
    case removed
  }

  /// The plan must not be carried out while there are any.
  package let running: [JobID]
  /// Completed jobs whose results are still valid, and unchanged ones that are still queued.
  package private(set) var kept: [JobID] = []
  package private(set) var submitted: [JobID] = []
  /// Those of `submitted` that are not stored, but may have completed before.
  package private(set) var missing: [JobID] = []
  /// Those of `submitted` that have completed and may be up to date, except reports, which are meant to be repeated.
  package private(set) var doubtful: [JobID] = []
  /// Those of `submitted` that have completed, and would be kept if their dependencies had not changed.
  package private(set) var reordered: [JobID] = []
  /// The completed jobs among `submitted` and `removed`.
  package private(set) var discarded: [(id: JobID, reason: Reason)] = []
  /// The `always` steps that have run, and may have undone a kept step which others need.
  package private(set) var cleanUps: [JobID] = []
  /// Those of `kept` that have completed under another release than the rest of the run would get.
  package private(set) var ofOtherReleases: [JobID] = []
  /// The stored jobs that the definition no longer has.
  package let removed: [JobID]
  /// The jobs to delete first, in stages. Dependents lead, so that an interruption leaves no outdated result behind.
  package let deletions: [[JobID]]

  /// - Parameters:
  ///   - wanted: no job precedes one that it depends on.
  ///   - roster: all jobs that the run had, if that is known.
  ///   - requested: the jobs to run again in any case.
  package init(wanted: [Job], stored: [Stored], roster: Set<JobID>? = nil, requested: Set<JobID> = []) {
    let byID = Dictionary(stored.map { ($0.job.id, $0) }) { first, _ in first }
    let known = roster ?? Set(stored.flatMap { $0.job.options?.after ?? [] })
    var repeated: Set<JobID> = []
    let sizes = Dictionary(stored.compactMap { $0.job.branch?.itemFrom }.map { ($0.list, $0.maximum) }) { min($0, $1) }
    for job in wanted {
      let dependencies = job.options?.after ?? []
      let repeatedDependency = dependencies.first { repeated.contains($0) }
      if let old = byID[job.id] {
        let verdicts = dependencies.compactMap { byID[$0] }.map { (id: $0.job.id, isNewer: old.predates($0)) }
        let changes = old.job.differences(affectingResultOf: job)
        var reason: Reason?
        if requested.contains(job.id) {
          reason = .requested
        } else if !changes.isEmpty {
          reason = .changed(fields: changes)
          let former = old.job.options?.after ?? []
          if changes == ["after"], old.status == .completed, repeated.isDisjoint(with: former) {
            reordered.append(job.id)
          }
        } else if let repeatedDependency {
          reason = .follows(repeatedDependency)
        } else if let newer = verdicts.first(where: { $0.isNewer == true }) {
          reason = .predates(newer.id)
        } else if let unsure = verdicts.first(where: { $0.isNewer == nil }) {
          reason = .predates(unsure.id)
          if !old.followsFailures { doubtful.append(job.id) }
        }
        if reason == nil, old.status == .completed || (old.status == .queued && old.job == job) {
          kept.append(job.id)
          if old.hasOtherRelease { ofOtherReleases.append(job.id) }
          continue
        }
        if let reason, old.status == .completed, !old.isUnused { discarded.append((job.id, reason)) }
      } else if let source = job.branch?.itemFrom, source.index > sizes[source.list] ?? .max {
        // A higher maximum has added it.
      } else if known.contains(job.id) || (roster == nil && repeatedDependency == nil) {
        missing.append(job.id)
      }
      repeated.insert(job.id)
      submitted.append(job.id)
    }
    let (defined, staying) = (Set(wanted.map(\.id)), Set(kept))
    if submitted.isEmpty { ofOtherReleases = [] }
    running = stored.filter { $0.status == .running }.map(\.job.id)
    removed = stored.map(\.job.id).filter { !defined.contains($0) }
    let outdated: [JobOrder.Entry] = stored.filter { !staying.contains($0.job.id) }.map {
      ($0.job.id, false, $0.job.options?.after ?? [])
    }
    deletions = JobOrder.dependentsFirst.stages(of: outdated).filter { !$0.isEmpty }
    let needed = Set(wanted.filter { repeated.contains($0.id) && !$0.rules.always }.flatMap { $0.options?.after ?? [] })
    if !staying.isDisjoint(with: needed) {
      // One that has failed may have done part of its work.
      cleanUps = stored.filter { $0.job.rules.always && $0.status.isFinal }.map(\.job.id)
    }
    discarded += removed.filter { byID[$0]?.status == .completed && byID[$0]?.isUnused == false }.map {
      (id: $0, reason: Reason.removed)
    }
  }
}

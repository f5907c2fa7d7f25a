import ExactText
import Gossip
import JSONRPC
import JobModel

/// A runner's releases, its history, and the lock by which one `DeploymentPlan` at a time changes them.
///
/// Only the runner's owner writes the record.
package struct Deployment: Hashable, Sendable {
  package enum Stage: String, Sendable {
    /// The plan may still withdraw.
    case locked
    /// The nodes prepare the release, and services may get it.
    case active
    /// Templates and releases may not match. From here on, only a refused write undoes the plan.
    case committing
    case committed
    case undoing
    /// The plan has ended without being undone.
    case halted
  }

  package struct Lock: Hashable, Sendable {
    /// `nil` for an unfinished deployment of version 0.6.0, which counts as halted.
    package internal(set) var plan: String?
    package let release: Release
    package internal(set) var stage: Stage
    package internal(set) var migration: Migration?
    /// The key that has asked for the plan to be undone.
    package internal(set) var undoneBy: String?
    /// The halted lock that returns if the plan withdraws. It has at most one element.
    var displaced: [Lock] = []
  }

  /// A plan in the runner's history.
  package struct Entry: Hashable, Sendable {
    package let number: Int
    package let plan: String
    /// The successful entry before it; 0 if there is none.
    let follows: Int
    /// Where a rollback leads from here. 0 is the state before the first entry.
    package let parent: Int?
    package internal(set) var isSuccess = false
  }

  /// How many entries are kept, and how many successful ones.
  package static let historyLength = 10
  /// Bounds the record. Steps that name an older release fail.
  private static let mostKept = 40

  package let runner: RunnerName
  package internal(set) var previous: Release?
  package internal(set) var current = Release.empty
  package internal(set) var next: Lock?
  /// The releases before `previous`, until the owner finds that no unfinished step names them.
  package internal(set) var kept: [Release] = []
  /// The ids of those that no step named at the last review. They need no tree, and stay for a late submission.
  package internal(set) var idle: Set<String> = []
  /// The oldest first.
  package internal(set) var history: [Entry] = []
  /// When `current` got its id.
  package internal(set) var changedAt: Timestamp?

  package init(of runner: RunnerName) { self.runner = runner }

  package var releases: [Release] { [current, previous, next?.release].compactMap(\.self) + kept }
  package var releasesWithTrees: [Release] { releases.filter { !idle.contains($0.id) || $0.id == next?.release.id } }
  /// Whether jobs get a release, or are about to.
  package var isInUse: Bool { !current.isEmpty || next?.release.isEmpty == false }
  package var latestSuccess: Entry? { history.last(where: \.isSuccess) }
  package var nextNumber: Int { (history.last?.number ?? 0) + 1 }

  /// The release that a running plan is giving to the services, if that is another than the current one.
  package var arriving: Release? {
    next.flatMap { ($0.stage == .active || $0.stage == .committing) && $0.release.id != current.id ? $0.release : nil }
  }

  package func needsMigration(to release: Release) -> Bool {
    guard let command = release.code?.beforeUpdate else { return false }
    return release.id != current.id || command != current.code?.beforeUpdate
  }

  /// Whether a release cannot simply be set.
  package func needsPlan(for release: Release) -> Bool {
    release.code != nil && release.code?.tree != current.code?.tree || needsMigration(to: release)
  }

  /// Returns the release for an attempt that a node starts now; `nil` if the job's own is gone.
  package func release(for job: Job) -> Release? {
    // Version 0.6.0 ran `before_update` as a job, which must not get the current code.
    if job.callerID.isExactly("before_update"), job.id.rawValue.utf8.starts(with: "before-update-".utf8) { return nil }
    return release(kept: job.executor == .task ? nil : job.release)
  }

  /// - Parameter id: the release that a step keeps; `nil` for the current one.
  package func release(kept id: String?) -> Release? {
    guard let id else { return current }
    // A member of that version keeps no further releases, but allows no history either.
    return releases.first { $0.id == id } ?? (history.isEmpty ? current : nil)
  }

  // MARK: Changes without a plan

  /// Makes a release the current one.
  package mutating func set(_ release: Release, at now: Timestamp) {
    if release.id != current.id {
      if !current.isEmpty {
        kept = (kept + [previous].compactMap(\.self)).suffix(Self.mostKept)
        previous = current
      }
      changedAt = now
    }
    if previous?.id == release.id { previous = nil }
    kept.removeAll { $0.id == release.id || $0.id == previous?.id }
    idle.formIntersection(kept.map(\.id))
    current = release
    if next?.plan == nil { next = nil }
  }

  /// Abandons an unfinished deployment of version 0.6.0, or else returns to the previous release.
  package mutating func rollBack(at now: Timestamp) throws(JSONRPCError) {
    guard let target = next == nil ? previous : current else { throw Self.lacksEarlierState(runner) }
    set(target, at: now)
  }

  static func lacksEarlierState(_ runner: RunnerName) -> JSONRPCError {
    .wrongState("Runner \"\(runner)\" has no previous release", data: ["runner": .string(runner.rawValue)])
  }

  /// Adds a change that is already in force to the history.
  mutating func addFinished(_ plan: String, parent: Int?) {
    if history.contains(where: { $0.plan == plan }) { return }
    add(plan, parent: parent)
    finish(plan, isSuccess: true)
  }

  /// Records which of some kept releases no unfinished step names. It drops those that were idle already.
  package mutating func review(kept ids: Set<String>, unused: Set<String>) {
    let dropped = unused.intersection(idle)
    kept.removeAll { dropped.contains($0.id) }
    idle = idle.subtracting(ids).union(unused).intersection(kept.map(\.id))
  }

  // MARK: The lock

  /// Returns `false` if another plan holds the runner, or has changed it since this one was made.
  /// - Parameter inherited: the halted plan whose changes this one takes over.
  @discardableResult
  package mutating func lock(for plan: String, _ part: DeploymentPlan.Part, inheriting inherited: String?) -> Bool {
    if isHeld(by: plan) { return true }
    guard part.number == nextNumber else { return false }
    if let next, next.stage != .halted || next.undoneBy != nil || next.plan != nil && next.plan != inherited {
      return false
    }
    next = Lock(plan: plan, release: part.after, stage: .locked, displaced: [next].compactMap(\.self))
    add(plan, parent: part.parent)
    return true
  }

  package func isHeld(by plan: String) -> Bool { next?.plan == plan }

  /// Whether the lock will return to this halted plan, because a rollback has forestalled its heir on another runner.
  package func isOwed(to plan: String) -> Bool { next?.displaced.first?.plan == plan }

  /// Moves a plan's lock forward. A late call does not take it back.
  package mutating func activate(_ plan: String) {
    guard isHeld(by: plan), next?.stage == .locked else { return }
    next?.stage = .active
    next?.displaced = []
  }

  package mutating func changeMigration(of plan: String, _ change: (inout Migration?) -> Void) {
    guard var lock = next, isHeld(by: plan), lock.stage == .active else { return }
    change(&lock.migration)
    if let key = lock.undoneBy { lock.migration?.cancel(because: PlanProgress.Failure.requested(by: key).reason) }
    next = lock
  }

  /// Does nothing once the plan is committing, or if it may still withdraw.
  package mutating func requestUndo(of plan: String, by key: String) {
    guard isHeld(by: plan), let stage = next?.stage, [.active, .undoing, .halted].contains(stage) else { return }
    if next?.undoneBy == nil { next?.undoneBy = key }
    changeMigration(of: plan) { _ in }
  }

  /// Does nothing if an undo was requested first.
  package mutating func beginCommit(of plan: String) {
    if isHeld(by: plan), next?.stage == .active, next?.undoneBy == nil { next?.stage = .committing }
  }

  package mutating func commit(_ plan: String, at now: Timestamp) {
    guard let lock = next, isHeld(by: plan), lock.stage == .committing else { return }
    set(lock.release, at: now)
    next?.stage = .committed
  }

  /// Returns to the release that was current before the plan. Does nothing while its migration runs.
  package mutating func beginUndo(of plan: String, restoring former: Release, at now: Timestamp) {
    guard isHeld(by: plan), next?.migration?.state != .running else { return }
    next?.migration?.cancel(because: "the deployment has failed")
    if next?.stage == .committed { set(former, at: now) }
    next?.stage = .undoing
  }

  /// Ends or halts a plan's lock. Does nothing while its migration runs.
  package mutating func unlock(_ plan: String, as outcome: PlanProgress.Outcome) {
    guard let lock = next, isHeld(by: plan), lock.migration?.state != .running else { return }
    switch outcome {
    case .withdrawn:
      next = lock.displaced.first
      history.removeAll { $0.plan == plan }
    case .halted:
      // Otherwise an undo that has failed would be repeated without end.
      if lock.stage == .undoing { next?.undoneBy = nil }
      next?.migration?.cancel(because: "the deployment has failed")
      next?.stage = .halted
      finish(plan, isSuccess: false)
    case .succeeded, .failed:
      next = nil
      finish(plan, isSuccess: outcome == .succeeded)
    }
  }

  /// Halts a lock whose plan is lost, so that `apply` or a rollback can end it.
  package mutating func orphan(_ plan: String) {
    guard let lock = next, isHeld(by: plan), lock.migration?.state != .running else { return }
    next = Lock(plan: nil, release: lock.release, stage: .halted)
  }

  private mutating func add(_ plan: String, parent: Int?) {
    history.append(Entry(number: nextNumber, plan: plan, follows: latestSuccess?.number ?? 0, parent: parent))
  }

  private mutating func finish(_ plan: String, isSuccess: Bool) {
    if let index = history.firstIndex(where: { $0.plan == plan }) { history[index].isSuccess = isSuccess }
    let retained = history.suffix(Self.historyLength) + history.filter(\.isSuccess).suffix(Self.historyLength)
    history.removeAll { !retained.contains($0) }
  }
}

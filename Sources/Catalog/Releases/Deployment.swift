import ExactText
import Gossip
import JSONRPC
import JobModel

/// A runner's releases, and the rules by which a new one becomes the current one.
///
/// Each `apply` names its deployment with a token. A later one replaces that token, and every further step of the earlier
/// one is then refused. Only the runner's owner writes the record.
package struct Deployment: Hashable, Sendable {
  package enum Step: Int, Comparable, Sendable, CaseIterable {
    case uploading, preparing, migrating
    /// Services may get the release, and it may become the current one.
    case updating

    package var name: String { "\(self)" }
    package static func < (a: Step, b: Step) -> Bool { a.rawValue < b.rawValue }
  }

  /// A release that is being deployed.
  package struct Candidate: Hashable, Sendable {
    package let release: Release
    package let token: String
    package fileprivate(set) var step = Step.uploading
    /// The job that runs `before_update`. A deployment of the same release inherits it.
    package fileprivate(set) var migration: JobID?

    /// The id that such a job gets if this deployment submits it.
    package var ownMigration: JobID { JobID(trusted: Deployment.migrationPrefix + token) }
  }

  /// The `caller_id` and the limit key of the jobs that run `before_update`.
  package static let migrationCaller = "before_update"
  private static let migrationPrefix = "before-update-"

  package let runner: RunnerName
  package private(set) var previous: Release?
  package private(set) var current = Release.empty
  package private(set) var next: Candidate?
  /// When `current` got its id.
  package private(set) var changedAt: Timestamp?

  package init(of runner: RunnerName) { self.runner = runner }

  package var releases: [Release] { [previous, current, next?.release].compactMap(\.self) }
  /// Whether jobs get a release, or are about to.
  package var isInUse: Bool { !current.isEmpty || next != nil }

  /// Whether `before_update` must run before the next release is used.
  package var needsMigration: Bool { next.map { needsMigration(to: $0.release) } ?? false }

  private func needsMigration(to release: Release) -> Bool {
    guard let code = release.code, code.beforeUpdate != nil else { return false }
    return code.tree != current.code?.tree || code.beforeUpdate != current.code?.beforeUpdate
  }

  /// Whether a release has to go through the steps, instead of being set.
  package func needsSteps(to release: Release) -> Bool {
    release.code != nil && release.id != current.id || needsMigration(to: release)
  }

  /// Returns the release for an attempt that starts now; `nil` for a migration whose deployment is over.
  package func release(for job: Job) -> Release? {
    guard Self.isMigration(job) else { return current }
    return job.id == next?.migration ? next?.release : nil
  }

  package static func isMigration(_ job: Job) -> Bool {
    job.callerID.isExactly(migrationCaller) && job.id.rawValue.utf8.starts(with: migrationPrefix.utf8)
  }

  package func candidate(_ token: String) throws(JSONRPCError) -> Candidate {
    guard let next, next.token.isExactly(token) else { throw Self.replacement(of: runner) }
    return next
  }

  static func replacement(of runner: RunnerName) -> JSONRPCError {
    .conflict(
      "Another change has replaced this deployment of runner \"\(runner)\", so this one stops and undoes nothing",
      data: ["runner": .string(runner.rawValue), "replaced": true])
  }

  // MARK: Changes

  /// Begins a deployment. One that repeats an unfinished deployment joins its migration.
  package mutating func begin(_ release: Release, token: String) {
    let earlier = next?.release == release ? next : nil
    next = Candidate(
      release: release, token: token, step: min(earlier?.step ?? .uploading, .preparing), migration: earlier?.migration)
  }

  /// Records that a deployment has reached a step. A late call does not take it back.
  package mutating func advance(_ token: String, to step: Step, migration: JobID? = nil) throws(JSONRPCError) {
    var candidate = try candidate(token)
    if candidate.step > step { return }
    (candidate.step, candidate.migration) = (step, migration ?? candidate.migration)
    next = candidate
  }

  package mutating func commit(_ token: String, at now: Timestamp) throws(JSONRPCError) {
    let candidate = try candidate(token)
    guard candidate.step == .updating else {
      throw .wrongState("The deployment of runner \"\(runner)\" is still \(candidate.step.name)", data: [:])
    }
    set(candidate.release, at: now)
  }

  package mutating func abandon(_ token: String) throws(JSONRPCError) {
    _ = try candidate(token)
    next = nil
  }

  /// Makes a release the current one without any steps, and ends an unfinished deployment.
  package mutating func set(_ release: Release, at now: Timestamp) {
    if release.id != current.id { (previous, changedAt) = (current.isEmpty ? previous : current, now) }
    if previous?.id == release.id { previous = nil }
    (current, next) = (release, nil)
  }

  /// Abandons an unfinished deployment, or else returns to the previous release.
  package mutating func rollBack(at now: Timestamp) throws(JSONRPCError) {
    guard let target = next == nil ? previous : current else {
      throw .wrongState("Runner \"\(runner)\" has no previous release", data: ["runner": .string(runner.rawValue)])
    }
    set(target, at: now)
  }
}

// The record is a JSON object. Readers ignore members that they do not know.

extension Deployment {
  package init?(_ record: Record) {
    self.init(of: RunnerName(trusted: record.name.rawValue), body: record.body)
  }

  package init?(of runner: RunnerName, body: [UInt8]) {
    guard let json = try? JSON.parse(body), let release = Release(stored: json["current"], of: runner) else {
      return nil
    }
    self.init(of: runner)
    (current, previous) = (release, Release(stored: json["previous"], of: runner))
    changedAt = json["changed_at"]?.intValue.map { Timestamp(milliseconds: $0) }
    if previous == nil, json["previous"] != nil { return nil }
    guard let stored = json["next"] else { return }
    guard let candidate = Release(stored: stored["release"], of: runner), let token = stored["token"]?.stringValue,
      let step = Step.allCases.first(where: { stored["step"] == .string($0.name) })
    else { return nil }
    let migration = stored["migration"]?.stringValue.flatMap { try? JobID($0) }
    next = Candidate(release: candidate, token: token, step: step, migration: migration)
  }

  package var body: [UInt8] {
    var object: JSONObject = ["current": .object(current.storedMembers)]
    if let previous { object["previous"] = .object(previous.storedMembers) }
    if let changedAt { object["changed_at"] = .int(changedAt.milliseconds) }
    if let next {
      var stored: JSONObject = [
        "release": .object(next.release.storedMembers), "token": .string(next.token), "step": .string(next.step.name),
      ]
      if let migration = next.migration { stored["migration"] = .string(migration.rawValue) }
      object["next"] = .object(stored)
    }
    return JSON.object(object).serialized()
  }
}

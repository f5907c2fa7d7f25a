import JobModel

/// The access of one process of a worker service to its node.
struct CopyWorker: Sendable {
  let key: String
  let activity: WorkerActivity
  private let access: any WorkerAccess

  /// Longer than the longest poll of `work.fetch`.
  private static let longestSilence = Duration.seconds(90)

  /// Returns `nil` unless the program is a worker.
  static func issue(for program: CopyProgram) async -> (worker: CopyWorker, credentials: WorkerCredentials)? {
    guard let access = program.workerAccess else { return nil }
    let activity = program.newActivity()
    let credentials = await access.issue(service: program.service, runners: program.allRunners, activity: activity)
    return (CopyWorker(key: credentials.key, activity: activity, access: access), credentials)
  }

  /// Admits the key of a process that a restart in place has kept.
  static func restore(_ key: String?, for program: CopyProgram) -> CopyWorker? {
    guard let key, let access = program.workerAccess else { return nil }
    let activity = program.newActivity()
    access.restore(key, service: program.service, runners: program.allRunners, activity: activity)
    return CopyWorker(key: key, activity: activity, access: access)
  }

  /// Whether it still fetches or executes jobs.
  var isActive: Bool { activity.lastCall.map { $0.duration(to: .now) < Self.longestSilence } == true }

  /// Revokes the key and ends the remaining leases. Call it only once all processes are gone, or a job could overlap.
  /// - Returns: the number of those leases.
  func end(isPlanned: Bool) async -> Int {
    access.revoke(key)
    let leases = activity.close()
    if !leases.isEmpty { await access.end(leases, isPlanned: isPlanned) }
    return leases.count
  }
}

extension CopyProgram {
  fileprivate var allRunners: [RunnerName] { [job.runner] + workerRunners }
}

extension CopyProgram {
  fileprivate func newActivity() -> WorkerActivity {
    let release = job.codeTree == nil ? nil : job.environment["HERO_RELEASE"]
    return WorkerActivity(of: job.runner, variables: runnerVariables, release: release)
  }
}

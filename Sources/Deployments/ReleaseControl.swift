import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC

/// Takes deployments through their steps: the upload, each node's preparation, and the migration.
package actor ReleaseControl: NodeActor {
  /// Where a deployment stands.
  package struct Status: Sendable {
    package let candidate: Deployment.Candidate
    /// Each node's progress, while the step is `preparing`.
    package var nodes: [CodeProgress] = []
    /// Whether all nodes that count are ready.
    package var isPrepared = true
    /// Why the migration has not started.
    package var waiting: String?
    /// Why the deployment cannot continue.
    package var error: String?
  }

  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let records: DeploymentRecords
  private nonisolated let keeper: CodeKeeper
  private nonisolated let worker: ClusterWorker
  private nonisolated let submissions: JobSubmitter
  private nonisolated let jobs: JobControl

  /// Each try fails only if another change has succeeded.
  private static let maximumSwaps = 20

  package init(
    _ core: NodeCore, _ router: Router, _ records: DeploymentRecords, _ keeper: CodeKeeper,
    _ worker: ClusterWorker, _ submissions: JobSubmitter, _ jobs: JobControl
  ) {
    (self.core, self.router, self.records, self.keeper) = (core, router, records, keeper)
    (self.worker, self.submissions, self.jobs) = (worker, submissions, jobs)
  }

  /// Call it before the node recovers its runners.
  package func load(records store: RecordKeeper) async {
    await records.use(store)
    await local.trees.load()
  }

  /// Begins to prepare code. Call it once the node has joined and has resumed its services.
  package func start() { core.tasks.start { [keeper, worker] in await keeper.run(waking: worker) } }

  /// - Parameter known: the problems that are open already.
  package func problems(known: [Problem]) async -> [Problem] {
    await keeper.problems + records.problems(known: known.subjectsByKind[.deploymentUnfinished] ?? [])
  }

  /// Edits a runner's record at its owner, and returns the result. An unreadable record is replaced.
  package func change(of runner: RunnerName, _ edit: @Sendable (inout Deployment) throws(JSONRPCError) -> Void)
    async throws
    -> Deployment
  {
    var known = await records.body(of: runner)
    for _ in 0..<Self.maximumSwaps {
      let present = Deployment(of: runner, body: known) ?? Deployment(of: runner)
      var (edited, refusal): (Deployment, JSONRPCError?) = (present, nil)
      do throws(JSONRPCError) { try edit(&edited) } catch { (edited, refusal) = (present, error) }
      let (expected, wanted) = (known, edited == present ? known : edited.body)
      known = try await router.askOwner(of: runner) {
        try await $0.call(Calls.swapDeployment, (runner, WireBytes(expected), WireBytes(wanted)))
      }.bytes
      guard known == wanted else { continue }
      if let refusal { throw refusal }
      return edited
    }
    throw JSONRPCError.unavailable("other calls keep changing the runner's release", retryAfterMilliseconds: 500)
  }

  /// Takes a deployment as far as it can go now. Repeating the call is harmless.
  /// - Parameter migrates: `false` stops before the migration, so that several runners can all prepare first.
  package func advance(_ token: String, of runner: RunnerName, migrates: Bool) async throws -> Status {
    var deployment = try await change(of: runner) { known throws(JSONRPCError) in _ = try known.candidate(token) }
    var status = Status(candidate: try deployment.candidate(token))
    guard let code = status.candidate.release.code else { return status }
    if status.candidate.step == .uploading {
      status.isPrepared = false
      guard try await hasFiles(of: code) else { return status }
      (deployment, status) = try await enter(.preparing, token, of: runner)
    }
    if status.candidate.step == .preparing {
      await survey(&status, of: runner)
      if deployment.needsMigration, status.error == nil { status.error = obstacleToMigration(on: runner) }
      guard status.isPrepared, status.error == nil, migrates else { return status }
      let migration = status.candidate.migration ?? status.candidate.ownMigration
      let (step, job): (Deployment.Step, JobID?) =
        deployment.needsMigration ? (.migrating, migration) : (.updating, nil)
      status = try await enter(step, token, of: runner, migration: job).status
    }
    guard status.candidate.step == .migrating, let id = status.candidate.migration, migrates else { return status }
    let details = try await migration(id, of: code)
    switch details?.record.status {
    case .completed?: status = try await enter(.updating, token, of: runner).status
    // It is the failure of an earlier `apply`, whose cause may have been corrected.
    case .failed? where id != status.candidate.ownMigration, .timeout? where id != status.candidate.ownMigration:
      status = try await enter(.migrating, token, of: runner, migration: status.candidate.ownMigration).status
    case .failed?, .timeout?:
      if case .error(let text)? = details?.record.result { status.error = "before_update failed: \(text)" }
    case .running?: break
    default: (status.waiting, status.error) = (details?.waiting, obstacleToMigration(on: runner))
    }
    return status
  }

  private func enter(_ step: Deployment.Step, _ token: String, of runner: RunnerName, migration: JobID? = nil)
    async throws -> (deployment: Deployment, status: Status)
  {
    let deployment = try await change(of: runner) { known throws(JSONRPCError) in
      try known.advance(token, to: step, migration: migration)
    }
    return (deployment, Status(candidate: try deployment.candidate(token)))
  }

  private func hasFiles(of code: RunnerCode) async throws(SupervisorError) -> Bool {
    guard let id = code.files else { return true }
    return try await files.gather(id, of: code.runner)
  }

  private func survey(_ status: inout Status, of runner: RunnerName) async {
    let (ownership, token) = (view.ownership, status.candidate.token)
    let live = ownership.present.filter { ownership.takesRunners($0.member) }
    let answers = await router.askAll(live, within: .seconds(2)) {
      try await $0.call(Calls.codeProgress, (runner, token))
    }
    let absent = Set(ownership.present + ownership.missing).subtracting(live)
    status.nodes = answers.values + answers.unreachable.map { CodeProgress(node: $0, state: .waiting) }
    status.nodes += absent.map { CodeProgress(node: $0, state: .absent) }
    status.nodes.sort { $0.node < $1.node }
    let counted = status.nodes.filter { $0.state != .absent && $0.state != .ineligible }
    status.isPrepared = !counted.isEmpty && counted.allSatisfy { $0.state == .ready }
    if counted.isEmpty { status.error = "no live, undrained node has the labels of runner \(runner)" }
    if let failed = counted.first(where: { $0.state == .failed }) {
      status.error = "on \(failed.node), \(failed.error ?? "")"
    }
  }

  private func obstacleToMigration(on runner: RunnerName) -> String? {
    if local.catalog.isHeld { return "before_update cannot run: \(RestoreHold.notice)" }
    let isStopped = view.claim(of: runner)?.state == .stopped
    guard isStopped || local.catalog[runner].isPaused else { return nil }
    let (state, remedy) = isStopped ? ("stopped", "start") : ("paused", "resume")
    return
      "before_update cannot run while runner \(runner) is \(state); run `hero-supervisor runner \(remedy) \(runner)`"
  }

  /// Returns the job's state, or `nil` after submitting it. It may be new, or lost with its runner's former owner.
  private func migration(_ id: JobID, of code: RunnerCode) async throws(SupervisorError) -> JobDetails? {
    do throws(SupervisorError) { return try await jobs.details(id, of: JobScope(runners: [code.runner])) } catch {
      switch error {
      case .store(.notFound): break
      case .ownerUnreachable(let nodes, _) where !nodes.contains(where: { view.isPresent($0.member) }): break
      default: throw error
      }
    }
    var options = JobOptions()
    options.priority = JobOptions.priorities.upperBound
    options.limit = ConcurrencyLimit(key: ExactText(Deployment.migrationCaller), concurrency: 1)
    // A failure ends the deployment. The loss of a node still repeats the job.
    options.retry.conditions = []
    var script = code.beforeUpdate ?? ""
    options.rules = code.rules
    let executors = local.execution.executors
    let isStrict = code.rules.errexit && executors.hasDefaultShell(code.executor)
    if !isStrict, executors.runsShellScripts(code.executor), !script.hasPrefix("#!") {
      script = "set -e; " + script
    }
    let job = Job(
      id: id, callerID: Deployment.migrationCaller, contextID: "", payload: script, runner: code.runner,
      executor: code.executor, timeoutSeconds: code.timeoutSeconds, options: options)
    if case let error?? = await submissions.submit([job], starts: true).first { throw error }
    return nil
  }
}

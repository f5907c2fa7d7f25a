import EventLoop
import Logging

/// Runs the migrations that plans have assigned to this node.
actor MigrationKeeper: NodeActor {
  nonisolated let core: NodeCore
  /// By runner.
  private var tasks: [RunnerName: Task<Void, Never>] = [:]
  private var isStopping = false

  init(_ core: NodeCore) { self.core = core }

  /// Runs until it is cancelled.
  func run(recordingTo releases: ReleaseControl) async {
    let changes = ChangeSignal(on: core.loop)
    local.catalog.deployments.observe { [loop = core.loop] in loop.execute { changes.signal() } }
    while !Task.isCancelled {
      let seen = changes.count
      let own = local.catalog.deployments.all.filter {
        $0.next?.migration?.node == node && $0.next?.migration?.hasEnded == false
      }
      for deployment in own where tasks[deployment.runner] == nil && mayStart {
        guard let lock = deployment.next, let id = lock.plan else { continue }
        local.execution.migrations.add(1, ordering: .relaxed)
        tasks[deployment.runner] = core.tasks.start {
          await self.migrate(deployment.runner, to: lock.release, for: id, releases)
        }
      }
      await changes.wait(after: seen, atMost: own.isEmpty ? nil : .milliseconds(250))
    }
  }

  private var mayStart: Bool {
    let lifecycle = core.lifecycle
    return lifecycle.phase == .open && !lifecycle.lacksLease && !lifecycle.isPausedForRestart && !local.catalog.isHeld
  }

  /// Waits for the running migrations, and kills those that outlast the deadline.
  func shutDown(by deadline: ContinuousClock.Instant) async {
    while !tasks.isEmpty, ContinuousClock.now < deadline + .seconds(3) {
      isStopping = deadline <= .now
      guard (try? await core.loop.sleep(for: .milliseconds(20))) != nil else { return }
    }
  }

  private func migrate(_ runner: RunnerName, to release: Release, for plan: String, _ releases: ReleaseControl) async {
    defer {
      tasks[runner] = nil
      local.execution.migrations.subtract(1, ordering: .relaxed)
    }
    let token = DeploymentPlan.Terms().id
    let started = await record(runner, plan, releases) { [node] migration in
      guard migration?.node == node, migration?.start(by: token) == false else { return }
      // No task of this process runs it, so it has died with an earlier one.
      migration?.end(error: Migration.lossText)
    }
    guard started?.isRunning(by: token) == true, let code = release.code else { return }
    let metadata: Logger.Metadata = ["runner": "\(runner)", "release": "\(release.id)"]
    core.logger.info("running a runner's before_update", metadata: metadata)
    let (failure, output) = await execute(release, code)
    core.logger.info(
      "a runner's before_update has ended", metadata: metadata.merging(["error": "\(failure ?? "none")"]) { $1 })
    _ = await record(runner, plan, releases) { migration in
      if migration?.isRunning(by: token) == true { migration?.end(error: failure, output: output) }
    }
  }

  private func execute(_ release: Release, _ code: RunnerCode) async -> (failure: String?, output: String) {
    let queue = view.claim(of: code.runner)?.queueName ?? QueueName(trusted: code.runner.rawValue)
    let allowed = local.allowedExecutors(of: code.runner, queue: queue, overrides: local.catalog[code.runner])
    // Another node may have given it up while its start was being recorded.
    if core.lifecycle.lacksLease { return (Migration.lossText, "") }
    let command = Task(executorPreference: core.loop) { [execution = local.execution.work.execution] in
      await execution.migrate(to: release, code, allowed: allowed)
    }
    let watch = Task(executorPreference: core.loop) { await self.cancel(command) }
    let (failure, output) = await withTaskCancellationHandler {
      await command.value
    } onCancel: {
      command.cancel()
    }
    watch.cancel()
    return (failure == nil ? nil : await watch.value ?? failure, output)
  }

  /// Kills a migration when it may no longer run, and returns the reason.
  private func cancel(_ command: Task<(failure: String?, output: String), Never>) async -> String? {
    while !core.lifecycle.lacksLease, !isStopping {
      guard (try? await core.loop.sleep(for: .milliseconds(20))) != nil else { return nil }
    }
    command.cancel()
    return "before_update was killed, because the node has \(isStopping ? "stopped" : "lost its lease")"
  }

  /// Repeats a change until the runner's owner has it, and returns the migration afterwards.
  private func record(
    _ runner: RunnerName, _ plan: String, _ releases: ReleaseControl,
    _ change: @escaping @Sendable (inout Migration?) -> Void
  ) async -> Migration? {
    while !view.isRemoved(runner) || view.claim(of: runner) != nil {
      if let known = try? await releases.change(of: runner, { $0.changeMigration(of: plan, change) }) {
        return known.isHeld(by: plan) ? known.next?.migration : nil
      }
      guard (try? await core.loop.sleep(for: .milliseconds(250))) != nil else { break }
    }
    return nil
  }
}

import Cluster
import Gossip

// The peer calls that change which runners a node hosts.

extension Calls {
  /// Describes this node's store to the process with this session in its own.
  static let storeView = Call<Int, StoreView>("store.view")
  /// Registers a runner on a queue that this node hosts or is about to host.
  package static let register = Call<(RunnerName, QueueName), Void>(
    "$s10Supervisor04NodeA0C8register_5queueyAA10RunnerNameV_AA05QueueF0VtYaKFTE")
  /// Stops a runner, fails its unfinished jobs and unregisters it. Other runners' jobs in its queue remain.
  package static let remove = Call<RunnerName, Void>("$s10Supervisor04NodeA0C6removeyyAA10RunnerNameVYaKFTE")
  package static let startRunner = Call<RunnerName, Void>("$s10Supervisor04NodeA0C11startRunneryyAA0D4NameVYaKFTE")
  /// Stops a runner and waits for its running jobs; `force` stops them too. The stop is durable before the wait.
  package static let stopRunner = Call<(RunnerName, Bool), Void>(
    "$s10Supervisor04NodeA0C10stopRunner_5forceyAA0D4NameV_SbtYaKFTE")
  /// Takes over runners that another node releases. Each entry carries its new epoch.
  static let takeOver = Call<([RegisteredRunner], NodeName), Void>(
    "$s10Supervisor04NodeA0C8takeOver_4fromySayAA16RegisteredRunnerVG_AA0B4NameVtYaKFTE")
  /// Announces that an operator moves a queue to this node, so that it keeps the queue when members join.
  package static let pin = Call<QueueName, Void>("$s10Supervisor04NodeA0C3pinyyAA9QueueNameVYaKFTE")
  /// Transfers the runners of a local queue to another node. Returns once the backlog has arrived there too.
  package static let move = Call<(QueueName, NodeName), Void>(
    "$s10Supervisor04NodeA0C4move_2toyAA9QueueNameV_AA0bF0VtYaKFTE")
  /// Transfers all runners to peers and accepts no new ones; with `undo`, accepts runners again.
  package static let drainNode = Call<Bool, Void>("$s10Supervisor04NodeA0C05drainB04undoySb_tYaKFTE")
  /// Asks this node to adopt a runner before other orphans, because a call on a peer is waiting for it.
  static let want = Call<RunnerName, Void>("$s10Supervisor04NodeA0C4wantyyAA10RunnerNameVYaKFTE")
  /// Records the path faults that a peer reports.
  static let noteFaults = Call<([PathFault], NodeName), Void>(
    "$s10Supervisor04NodeA0C10noteFaults_2ofySay7Cluster9PathFaultVG_AA0B4NameVtYaKFTE")
  /// Tells a node that shuts down from one that is only drained, which gossip does not.
  package static let isStopping = Call<Void, Bool>("node.stopping")
  /// The problems that this node reports. `Health` serves it.
  package static let openProblems = Call<Void, [OpenProblem]>("node.problems")
  /// Checks this node's health now, and returns once a change is published.
  static let checkHealth = Call<Void, Void>("node.checkHealth")
  package static let status = Call<RunnerName, RunnerStatus>(
    "$s10Supervisor04NodeA0C6statusyAA12RunnerStatusVAA0D4NameVYaKFTE")
  /// Returns the effective settings of a local runner, encoded as `RunnerOverrides.text`.
  package static let settings = Call<RunnerName, String>("$s10Supervisor04NodeA0C8settings2ofSSAA10RunnerNameV_tYaKFTE")
  package static let configuredRunners = Call<Void, [RunnerName]>("runners.configured")
  package static let statuses = Call<Void, [RunnerStatus]>(
    "$s10Supervisor04NodeA0C8statusesSayAA12RunnerStatusVGyYaKFTE")
  /// Counts the ended jobs in this node's store for each of `names`, in order. Local runners count as zero, because
  /// their status already includes these jobs.
  package static let endedJobs = Call<[RunnerName], [EndedJobs]>(
    "$s10Supervisor04NodeA0C9endedJobs2ofSayAA05EndedD0VGSayAA10RunnerNameVG_tYaKFTE")
  /// Returns why a runner's queue is on hold, or `nil` if it may start jobs.
  package static let holdReason = Call<RunnerName, String?>(
    "$s10Supervisor04NodeA0C10holdReasonySSSgAA10RunnerNameVYaKFTE")
}

extension PlacementLoop {
  package nonisolated func serve(in calls: inout CallTable, _ hosting: RunnerHosting, _ faultReports: FaultReports) {
    let (local, lifecycle, serviceKeeper) = (local, core.lifecycle, core.serviceKeeper)
    calls.serve(Calls.storeView) { session in try await self.storeCheck.storeView(for: Int64(session)) }
    calls.serve(Calls.register) { name, queue in try await hosting.register(name, queue: queue) }
    calls.serve(Calls.remove) { name in try await hosting.remove(name) }
    calls.serve(Calls.startRunner) { name in try await hosting.start(name) }
    calls.serve(Calls.stopRunner) { name, force in try await hosting.stop(name, force: force) }
    calls.serve(Calls.takeOver) { runners, giver in try await hosting.takeOver(runners, from: giver) }
    calls.serve(Calls.pin) { queue in await hosting.pin(queue) }
    calls.serve(Calls.move) { queue, node in try await hosting.move(queue, to: node) }
    calls.serve(Calls.drainNode) { undo in
      try await hosting.drain(undo: undo)
      if !undo { await serviceKeeper.waitForStops(of: nil) }
    }
    calls.serve(Calls.want) { name in await self.prioritizeAdoption(of: name) }
    calls.serve(Calls.noteFaults) { faults, observer in await faultReports.record(faults, of: observer) }
    calls.serve(Calls.isStopping) { lifecycle.phase >= .leaving }
    calls.serve(Calls.checkHealth) { await hosting.health.check() }
    calls.serve(Calls.status) { name in try await local.status(name) }
    calls.serve(Calls.settings) { name in try await local.effectiveSettings(of: name).text }
    calls.serve(Calls.configuredRunners) { Array(local.configured.keys) }
    calls.serve(Calls.statuses) { await local.statuses() }
    calls.serve(Calls.endedJobs) { names in try await local.endedJobs(of: names) }
    calls.serve(Calls.holdReason) { runner in await local.holdReason(runner) }
  }
}

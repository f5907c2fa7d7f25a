import EventLoop
import ExactText

/// Knows the peers that could execute the jobs of a cluster runner.
package protocol ExecutingNodes: Actor {
  /// Returns the peers that have the labels, the resources and the executor for a job.
  func nodes(for job: Backlog.Needs, of runner: Runner) -> [NodeName]
  /// Returns the node that could run a job, and lacks the least of its size.
  func closestSite(for job: Backlog.Needs, size: ResourceAmounts, of runner: Runner) -> WorkSite?
}

/// Explains why the jobs of this node's runners wait.
package actor WaitReasons: NodeActor {
  package nonisolated let core: NodeCore
  let offers: any ExecutingNodes
  nonisolated let shortfalls: Shortfalls

  package init(_ core: NodeCore, offers: any ExecutingNodes) {
    (self.core, self.offers, shortfalls) = (core, offers, Shortfalls(core))
  }

  /// - Parameters:
  ///   - ignored: a limit key that does not count as a reason.
  ///   - scope: whose jobs and services the reason may name; by default those of the job's runner.
  package func reasonForWaiting(_ record: JobRecord, besides ignored: ExactText? = nil, in scope: JobScope? = nil) async
    -> String?
  {
    let name = record.job.runner
    switch record.status {
    case .created where record.job.runMark != nil:
      return "its run waits for its turn in a schedule, or for all its steps to be stored and reachable"
    case .created: return "not started (call job.start)"
    case .queued: break
    default: return nil
    }
    guard let runner = await local.runners[name] else {
      guard let owner = view.claim(of: name)?.ownerName else { return "its runner \(name) is not registered" }
      return "being transferred to node \(owner), which owns runner \(name)"
    }
    if let reason = await local.gate.reason(of: runner.queue.name) {
      return "queue \(runner.queue.name) is on hold: \(reason)"
    }
    guard await runner.state == .running else { return "runner \(name) is stopped" }
    if local.catalog.isHeld { return RestoreHold.notice }
    if core.lifecycle.isPausedForMove { return NodeLifecycle.moveNotice }
    if let note = local.runNotes.withholding(record.job.id) { return note.reasonForWaiting }
    if local.catalog[name].isPaused { return "runner \(name) is paused" }
    if let found = await missingResources(of: runner) { return found.cause }
    if let reason = await missingLabels(of: runner) { return reason }
    // What is known of a watched job may not be stored yet.
    let watched = await local.dependencies.unmet(for: record.job.id)
    let unmet = watched.isEmpty ? (record.unmetDependencies ?? record.job.options?.after ?? []).sorted() : watched
    if let reason = await lostDependency(among: unmet) { return reason }
    if let missing = await local.dependencies.firstMissing(of: unmet) {
      let others = unmet.filter { $0 != missing }.map(\.rawValue).joined(separator: ", ")
      return "waiting for job \"\(missing)\", which does not exist\(others.isEmpty ? "" : ", and for \(others)")"
    }
    if !unmet.isEmpty { return "after \(unmet.map(\.rawValue).joined(separator: ", "))" }
    if let time = record.notBefore, time > core.store.time.now {
      return "\(record.attempt == 0 ? "until" : "in retry backoff until") \(time)"
    }
    let needs = Backlog.Needs(record.job)
    if let found = await unmetShape(of: needs, at: runner) { return "\(found.cause); \(found.remedy)" }
    if let found = await forbiddenExecutor(of: needs, at: runner) { return "\(found.cause); \(found.remedy)" }
    if let reason = await missingWorker(for: needs, runner) { return reason }
    if let reason = await missingNode(for: needs, runner) { return reason }
    if let reason = await missingCode(for: needs, runner) { return reason }
    switch await runner.queue.blockingKey(of: record) {
    case .named(let key):
      if key == ignored { break }
      let limit = record.job.options?.limit
      let rateText = limit?.rate.map { ", \($0.starts) starts in \($0.seconds) s" } ?? ""
      // A rate without a concurrency implies the maximum, which the caller never chose.
      let count = limit?.concurrency == 10_000 && limit?.rate != nil ? "" : ", \(limit?.concurrency ?? 1) at a time"
      return "behind other jobs with limit key \(key.rawValue)\(count)\(rateText)"
    case .caller:
      let maximum = local.execution.settings.maxRunningPerCaller ?? 1
      return "behind other jobs of its caller_id, \(maximum) at a time in a queue (jobs.max_running_per_caller)"
    case nil: break
    }
    let count = await runner.queue.count(before: record) ?? 0
    var limit = "\(runner.settings.concurrency) at a time"
    if let rate = runner.settings.rate { limit += ", \(rate.starts) starts in \(rate.seconds) s" }
    let orMore = count == JobQueue.maximumCounted ? " or more" : ""
    let place = "\(count > 0 ? "behind \(count)\(orMore) of" : "next in") queue \(runner.queue.name)"
    if let cause = await local.execution.detours.cause(for: record.job, of: runner) {
      return "waiting for another node or worker, since \(cause); \(place)"
    }
    let reserved = await reservationNote(for: record, of: runner)
    guard await runner.lacksCapacity else { return "\(place), \(limit)\(reserved)" }
    if await runner.queue.reservations.keepsStart(from: record) {
      return "\(place), \(limit); the next start is kept for an earlier job that waits for resources\(reserved)"
    }
    let size = runner.resources.union(needs.shape?.resources ?? ResourceAmounts())
    let holders = await holdersNote(for: record, size: size, of: runner, in: scope ?? JobScope(runners: [name]))
    if !size.isEmpty {
      let site = runner.workers == .cluster ? "no suitable node has" : "node \(node) has no"
      return "waiting for capacity: \(site) room for \(size); \(place)\(reserved)\(holders)"
    }
    let nodes = runner.workers == .cluster ? "no suitable node has a" : "node \(node) has no"
    return "waiting for capacity: \(nodes) free slot (jobs.slots); \(place)\(reserved)\(holders)"
  }

  /// Explains why a runner's queue starts nothing on this node.
  func missingLabels(of runner: Runner) async -> String? {
    guard let other = await runner.queue.misplaced.min(), let settings = await local.runners[other]?.settings else {
      return nil
    }
    return "runner \(other) requires labels that this node lacks: \(settings.nodes.text)"
  }

  /// Explains why no node can execute a job of a cluster runner, however long it waits.
  func missingNode(for job: Backlog.Needs, _ runner: Runner) async -> String? {
    guard runner.workers == .cluster else { return nil }
    let demands = await runner.queue.demands.values
    if local.execution.slots.total > 0, runner.executors.contains(job.executor),
      demands.allSatisfy({ $0.isMet(by: local.labels[node]) }), job.shape?.isMet(by: local.labels[node]) != false
    {
      return nil
    }
    let capable = await offers.nodes(for: job, of: runner)
    if capable.contains(where: { view.ownership.takesRunners($0.member) }) { return nil }
    let terms = demands.map(\.text).sorted() + (job.shape?.required.map(\.text) ?? [])
    var labels = terms.isEmpty ? "" : " and the labels \(terms.joined(separator: ", "))"
    if let size = job.shape?.resources, !size.isEmpty { labels += " and \(size)" }
    return "waiting for capacity: no node with slots has executor \"\(job.executor)\"\(labels)"
  }

  /// Explains why a job waits while none of the nodes that could execute it has its runner's code.
  package func missingCode(for job: Backlog.Needs, _ runner: Runner) async -> String? {
    let name = runner.name
    guard local.lacksCode(of: name), runner.workers != .remote,
      runner.workers == .cluster || runner.executors.contains(job.executor)
    else { return nil }
    let peers = runner.workers == .cluster ? await offers.nodes(for: job, of: runner) : []
    let ownership = view.ownership
    if peers.contains(where: {
      ownership.takesRunners($0.member) && !ownership.health(of: $0.member).lacksCode(of: name)
    }) {
      return nil
    }
    let release = local.catalog.deployments.current(of: name).id
    return "waiting for \(runner.workers == .cluster ? "a node" : "node \(node)") to prepare release \(release)"
  }

  /// Explains a dependency that no reachable node has, while a node that may have it is down or forgotten.
  private func lostDependency(among ids: [JobID]) async -> String? {
    for id in ids {
      let gone = await local.dependencies.unreachedNodes(for: id).filter { !view.isPresent($0.member) }
      guard !gone.isEmpty else { continue }
      let down = gone.filter { view.ownership.members[$0.member] != nil }
      let names = (down.isEmpty ? gone : down).map(\.rawValue).joined(separator: ", ")
      return down.isEmpty
        ? "waiting for job \"\(id)\", which does not exist and may have been on forgotten node \(names); submit it again"
        : "waiting for job \"\(id)\", which may be on unreachable node \(names)"
    }
    return nil
  }

  /// Explains why a job that only a remote worker can execute has none. A busy worker does not poll, so it is unknown
  /// which executors it has.
  package func missingWorker(for job: Backlog.Needs, _ runner: Runner) async -> String? {
    let workers = runner.settings.workers
    guard workers == .remote || workers == .both && !runner.executors.contains(job.executor),
      await !runner.queue.hasFetcher(of: runner.name, for: job)
    else { return nil }
    let hasBusyWorker = await runner.running.values.contains { $0.lease != nil }
    if await runner.queue.hasFetcher(of: runner.name) {
      let features = job.features.isEmpty ? "" : " with the features \(job.features.names.joined(separator: ", "))"
      return "no \(hasBusyWorker ? "idle" : "connected") worker handles executor \"\(job.executor)\"\(features)"
    }
    return hasBusyWorker ? nil : "no worker is connected to runner \(runner.name)"
  }

}

extension RunNote {
  /// Why a job that the note withholds is waiting.
  fileprivate var reasonForWaiting: String {
    switch state {
    case .stopped: "its run was stopped"
    case .lost, .forgotten: "a later run of its schedule began while a node was down"
    case .waiting, .outOfOrder: "its run waits for its turn in a schedule"
    }
  }
}

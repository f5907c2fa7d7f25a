import Cluster
import Distributed
import EventLoop
import Gossip
import Logging

// Ownership with a shared store. Gossip reports who looks dead; the store decides who owns. A runner is taken without
// its owner's consent only after the owner's lease was ended, for one of three reasons: the owner reports that it has
// stopped, it is absent and has not renewed for a full lease period, or its process is certainly gone.

extension RunnerRegistry {
  /// How often to poll the store for runners without a live owner, in addition to event-driven checks.
  private static var interval: Duration { .seconds(3) }

  /// Subscribes to the store's events. Call it once, before the store's `begin`.
  func watch(_ shared: any SharedJobStore) async {
    await shared.observe { [weak self] event in self?.assumeIsolated { $0.happened(event) } }
  }

  /// Starts polling the store in the background.
  func beginPolling() { chore { await self.pollShared() } }

  /// Tries to end the lease of a member that has been declared failed.
  func noticed(_ member: Member) {
    guard context.shared != nil, member.state == .failed else { return }
    chore { await self.endLease(of: member) }
  }

  /// Runs a background task that is cancelled at shutdown.
  func chore(_ body: @escaping @Sendable () async -> Void) {
    nextChore += 1
    let number = nextChore
    chores[number] = Task(executorPreference: context.loop) {
      await body()
      await self.choreEnded(number)
    }
  }

  private func choreEnded(_ number: UInt64) { chores[number] = nil }

  /// Cancels all background tasks and waits for them, leaving nothing pending on the loop.
  func endChores() async {
    for task in chores.values { task.cancel() }
    while let task = chores.values.first {
      await task.value
    }
  }

  private func happened(_ event: SharedStoreEvent) {
    switch event {
    case .leaseHeld(let end):
      let processes = context.processes
      chore { await processes.expectLife(until: end) }
    case .leaseLost(let reason):
      leaseLoss = reason
      view.changed()
      chore {
        await self.stopAtOnce(reason)
        await self.tellLeaseOver()
      }
    case .leaseRegained:
      leaseLoss = nil
      chore { await self.goOn() }
    case .queued(let names):
      chore { await self.takeJobsAgain(of: names) }
    case .arriving, .arrived:
      // Handle these synchronously: the store's next response may enqueue a job behind them.
      local.assumeIsolated { $0.happened(event) }
    case .recovered:
      chore { await self.takeJobsAgain(of: nil) }
    }
  }

  private func stopAtOnce(_ reason: String) async { await local.stopAtOnce(reason) }

  private func goOn() async {
    await local.leaseRegained()
    planReview()
  }

  private func takeJobsAgain(of names: [RunnerName]?) async {
    await local.takeJobsAgain(of: names)
  }

  /// Looks for runners without a live owner now and then, until the node stops.
  func pollShared() async {
    while (try? await context.loop.sleep(for: Self.interval)) != nil, state != .draining { planReview() }
  }

  // MARK: Owners

  /// Updates the view with owners that the store knows and gossip has not delivered yet.
  /// - Returns: all runners, as the store has them.
  @discardableResult
  func learnOwners(_ shared: any SharedJobStore) async throws(SupervisorError) -> [OwnedRunner] {
    let all = try await storing(await shared.ownedRunners())
    var surplus: [(RunnerName, NodeName, UInt64)] = []
    let hosted = await Set(local.runners.keys)
    for owned in all {
      let (name, epoch) = (owned.runner.name, owned.runner.epoch)
      if !owned.isMine, hosted.contains(name) { surplus.append((name, owned.owner, epoch)) }
      if let known = view.claim(of: name), known.epoch >= epoch { continue }
      guard ownership.nextEpoch(name) <= epoch || view.claim(of: name) != nil else { continue }
      view.learn(
        RunnerClaim(
          runner: name.rawValue, queue: owned.runner.queue.rawValue, owner: owned.owner.member, epoch: epoch,
          revision: 0, state: owned.runner.isStopped ? .stopped : .running))
    }
    // Release runners that peers took without this node noticing.
    for (name, owner, epoch) in surplus {
      await local.giveUp(name, to: owner, epoch: epoch)
    }
    view.changed()
    return all
  }

  /// Adopts this node's share of the runners whose owner has no lease. Rendezvous hashing picks among the eligible
  /// nodes, and a queue stays together.
  func adoptShared(_ shared: any SharedJobStore) async {
    do throws(SupervisorError) {
      if leaseLoss == nil { await tryToEndLeases(shared) }
      let all = try await learnOwners(shared)
      var state = await placementState()
      if all.contains(where: { !$0.isAlive && !$0.isMine }) {
        state.leaseholders = try await storing(await shared.leaseholders())
      }
      let due = ownership.due(all, state)
      guard leaseLoss == nil else { return }
      await local.takeMissedJobs()
      guard !due.isEmpty else { return }
      let names = due.map(\.name.rawValue).sorted().joined(separator: ", ")
      try await host(inParts: due)
      // Reclaiming this node's own runners after a restart or a lost lease does not count as adoption.
      let own = Set(all.filter(\.isMine).map(\.runner.name))
      context.measurements.adopted(due.count { !own.contains($0.name) })
      context.logger.notice("runners taken over", metadata: ["runners": "\(names)"])
    } catch {
      context.logger.debug("cannot look for runners to take over, trying again", metadata: ["reason": "\(error)"])
    }
  }

  // MARK: Leases of others

  /// Ends the leases of nodes that do not work any more.
  /// - Parameter told: the session of a lease that its holder has just reported as over.
  private func endLeases(_ shared: any SharedJobStore, told: Int64? = nil) async throws(SupervisorError) {
    // Read the leases before asking: a node that reports its lease as over may renew it later, with a new beat.
    let leases = try await storing(await shared.peerLeases())
    for lease in leases {
      var verdict = lease.verdict(isPresent: view.isPresent(lease.node.member), hasTold: lease.session == told)
      if case .ask = verdict {
        let answer = try? await ask(lease.node, within: .seconds(2), "the state of its lease") {
          try await $0.leaseState(Int(lease.session))
        }
        verdict = answer.map(lease.verdict(after:)) ?? .wait
      }
      guard case .end = verdict else { continue }
      let ended = try await storing(await shared.end([NodeLease(lease)]))
      if !ended.isEmpty {
        context.logger.notice(
          "the lease of a node is over", metadata: ["node": "\(lease.node)", "silent": "\(lease.silence)"])
      }
    }
  }

  /// Only logs a failure, so that it does not delay the adoption of runners already known to be orphaned.
  private func tryToEndLeases(_ shared: any SharedJobStore, told: Int64? = nil) async {
    do throws(SupervisorError) { try await endLeases(shared, told: told) } catch {
      context.logger.debug("cannot end leases, trying again", metadata: ["reason": "\(error)"])
    }
  }

  /// After a lease loss, waits until no job runs here, then tells the peers that they may take over immediately.
  private func tellLeaseOver() async {
    guard let shared = context.shared, leaseLoss != nil else { return }
    for runner in await context.held.runners { await runner.becomeStill() }
    let session = Int(shared.session)
    guard leaseLoss != nil, !Task.isCancelled else { return }
    _ = await askAll(ownership.peers) { try await $0.leaseIsOver(session) }
  }

  /// Handles a peer's report that it has lost its lease.
  func leaseIsOver(_ session: Int64) {
    guard let shared = context.shared, leaseLoss == nil, state == .open else { return }
    chore {
      await self.tryToEndLeases(shared, told: session)
      await self.planReview()
    }
  }

  // MARK: Certain deaths

  /// Ends a failed member's lease early if its host refuses connections to its port: the process is then gone, and its
  /// guard has killed its jobs. A timeout proves nothing.
  ///
  /// The leases are read before the probe, and only those whose port has been open, so the lease of a process that has
  /// just started is never ended.
  func endLease(of member: Member) async {
    guard let shared = context.shared, state == .open, member.name != node.member else { return }
    let name = member.nodeName
    do throws(SupervisorError) {
      let leases = try await storing(await shared.leases(of: name, at: member.profile.address.rawValue))
      guard !leases.isEmpty, await isRefused(by: member) else { return planReview() }
      // The guard kills within milliseconds and was never observed to take this long (docs/operations.md).
      try? await context.loop.sleep(for: .milliseconds(200))
      _ = try await storing(await shared.end(leases))
      context.logger.notice("the process of a node is gone, its lease was ended", metadata: ["node": "\(name)"])
    } catch {
      context.logger.debug("cannot end a lease, waiting for its end", metadata: ["reason": "\(error)"])
    }
    planReview()
  }

  /// Whether the system at a member's address refuses connections to its port (RFC 9293, section 3.10.7.1: a segment
  /// for a port that is not open is answered by a reset).
  private func isRefused(by member: Member) async -> Bool {
    guard let address = try? SocketAddress(parsing: member.profile.address.rawValue) else { return false }
    let loop = context.loop
    let attempt = Task(executorPreference: loop) { () -> Bool in
      do throws(UVError) {
        let stream = try await TCPStream.connect(to: address, on: loop)
        stream.close()
        return false
      } catch {
        return error.code == UVError.connectionRefused
      }
    }
    let clock = Timer(on: loop)
    clock.schedule(after: .seconds(1)) { attempt.cancel() }
    defer { clock.close() }
    return await withTaskCancellationHandler {
      await attempt.value
    } onCancel: {
      attempt.cancel()
    }
  }
}

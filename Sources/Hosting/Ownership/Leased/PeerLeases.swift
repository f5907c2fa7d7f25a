import Cluster
import EventLoop
import Gossip
import Logging

/// Ends the leases of other nodes, so that their runners can be adopted, and reports to them on this node's lease.
///
/// A lease is ended for one of three reasons: its holder reports that it has stopped, the holder is absent and has not
/// renewed for a full lease period, or its process is certainly gone. A silent holder loses its runners earlier.
package actor PeerLeases: NodeActor {
  package nonisolated let core: NodeCore
  private let shared: any ClusterStore
  /// The peers that had a lease at the last poll.
  private(set) var holders: [NodeName] = []
  /// The members whose port a poll is probing.
  private var probed: Set<MemberName> = []
  /// The exited processes, with the leases that were ended. A database that loses commits may bring those back, but any
  /// other lease belongs to a later process, which a firewall may hide.
  private var ended: [MemberName: (run: UInt64, sessions: [Int64])] = [:]

  init(_ core: NodeCore, _ shared: any ClusterStore) {
    self.core = core
    self.shared = shared
  }

  // MARK: This node's lease

  /// Reports the state of this node's lease to a peer that wants to take over its runners.
  /// - Parameter session: the store's id for the process whose lease is meant (`PeerLease.session`).
  func leaseState(_ session: Int64) async -> LeaseState {
    guard session == shared.session else { return .unknown }
    // If the lease is lost, declare it over before looking at the runners. From then on, renewals in flight no longer
    // count, so only a new renewal lets this node start jobs again. Such a renewal changes the number in the lease's
    // row (`PeerLease.beat`). The peer can end the lease only while that number is the one that it read before this
    // call, so it cannot end a lease under which jobs run again.
    guard await shared.declareLeaseOver() else { return .inForce }
    for runner in await local.held.runners where await !runner.isQuiescent { return .inForce }
    if await local.execution.work.execution.isExecutingLeases { return .inForce }
    if local.execution.migrations.load(ordering: .relaxed) > 0 { return .inForce }
    return await core.serviceKeeper.hasExclusiveCopies() ? .inForce : .over
  }

  /// After a lease loss, waits until no job runs here, then tells the peers that they may take over immediately.
  func announceLoss() async {
    guard core.lifecycle.isSuspended else { return }
    for runner in await local.held.runners { await runner.waitUntilQuiescent() }
    while core.lifecycle.isSuspended, await local.execution.work.execution.isExecutingLeases {
      guard (try? await core.loop.sleep(for: .milliseconds(20))) != nil else { return }
    }
    await core.serviceKeeper.waitForExclusiveCopies()
    let session = Int(shared.session)
    guard core.lifecycle.isSuspended, !Task.isCancelled else { return }
    await peers.notify(view.ownership.peers) { try await $0.call(Calls.leaseIsOver, session) }
  }

  // MARK: Leases of others

  /// Handles a peer's report that it has lost its lease.
  func leaseIsOver(_ session: Int64) {
    guard !core.lifecycle.isSuspended, core.lifecycle.phase == .open else { return }
    core.tasks.start {
      await self.tryToEndLeases(declaredOver: session)
      self.reconciliation.request()
    }
  }

  /// Ends the leases that are over. Only logs a failure, so as not to delay the adoption of known orphans.
  func tryToEndLeases(declaredOver: Int64? = nil) async {
    do throws(SupervisorError) { try await endLeases(declaredOver: declaredOver) } catch {
      core.logger.debug("cannot end leases, trying again", metadata: ["reason": "\(error)"])
    }
  }

  /// Ends the leases of nodes that no longer run jobs.
  /// - Parameter declaredOver: the session of a lease that its holder has just reported as over.
  private func endLeases(declaredOver: Int64?) async throws(SupervisorError) {
    // Read the leases before asking their holders. A node may renew its lease after it has answered that it is over;
    // the renewal changes the beat, so `end` fails with the beat read here and the renewed lease survives.
    let leases = try await mappingStoreErrors(await shared.peerLeases())
    holders = leases.map(\.node)
    probeFailedHolders()
    await releaseRunners(ofSilent: leases)
    for lease in leases {
      var verdict = lease.verdict(
        isPresent: view.isPresent(lease.node.member), isDeclaredOver: lease.session == declaredOver)
      var ending = NodeLease(lease)
      if case .ask = verdict {
        let answer = try? await peers.ask(lease.node, within: .seconds(2), "the state of its lease") {
          try await $0.call(Calls.leaseState, Int(lease.session))
        }
        verdict = answer.map(lease.verdict(after:)) ?? .wait
        ending.isSurrendered = answer == .over
      }
      guard case .end = verdict else { continue }
      if try await !mappingStoreErrors(await shared.end([ending])).isEmpty {
        core.logger.notice(
          "a node's lease has expired", metadata: ["node": "\(lease.node)", "silent": "\(lease.silence)"])
      }
    }
  }

  /// Takes the runners from silent holders. A runner's row fences the starts of its jobs, so this needs no lease to end.
  private func releaseRunners(ofSilent leases: [PeerLease]) async {
    var forfeiting: [PeerLease] = []
    for lease in leases where lease.forfeitsRunners {
      let isRestarting = await view.cluster?.isRestarting(lease.node.member, orWasWithin: .seconds(5))
      if isRestarting != true { forfeiting.append(lease) }
    }
    view.silentLeases = SilentLeases(leases, forfeiting: forfeiting, me: node, at: .now)
    for lease in forfeiting {
      do throws(JobStoreError) {
        guard case let count = try await shared.releaseRunners(of: lease), count > 0 else { continue }
        core.logger.notice(
          "a node does not renew its lease; its runners move, and its own jobs wait for the lease",
          metadata: ["node": "\(lease.node)", "runners": "\(count)"])
      } catch {
        core.logger.warning(
          "cannot release the runners of a silent node, trying again",
          metadata: ["node": "\(lease.node)", "reason": "\(error)"])
      }
    }
  }

  // MARK: Processes known to be dead

  /// The database may have been down at the first probe.
  private func probeFailedHolders() {
    for name in holders {
      guard let member = view.ownership.members[name.member], member.state == .failed,
        probed.insert(member.name).inserted
      else { continue }
      core.tasks.start { await self.probeAgain(member) }
    }
  }

  private func probeAgain(_ member: Member) async {
    if await endLeaseIfExited(of: member) { reconciliation.request() }
    probed.remove(member.name)
  }

  /// Ends the leases of a node once they have been silent for the limit, and throws if one is renewed meanwhile.
  /// - Returns: whether it had any.
  func endLease(ofDead name: NodeName) async throws(SupervisorError) -> Bool {
    let deadline = ContinuousClock.now + PeerLease.silenceLimit + .seconds(10)
    var firstBeats: Set<Int64>?
    while true {
      let leases = try await mappingStoreErrors(await shared.peerLeases()).filter { $0.node == name }
      if leases.isEmpty { return firstBeats != nil }
      let beats = Set(leases.map(\.beat))
      guard beats.isSubset(of: firstBeats ?? beats), !view.isPresent(name.member) else {
        throw .nodeUnavailable(
          nil, "node \(name) is not dead: it still renews its lease, or has returned; stop it first")
      }
      firstBeats = beats
      let silent = leases.filter { $0.witnessedSilence >= PeerLease.silenceLimit }.map { NodeLease($0) }
      if !silent.isEmpty, try await !mappingStoreErrors(await shared.end(silent)).isEmpty {
        core.logger.warning("a node was declared dead; its lease was ended", metadata: ["node": "\(name)"])
        reconciliation.request()
        continue
      }
      guard ContinuousClock.now < deadline, (try? await core.loop.sleep(for: .milliseconds(250))) != nil else {
        throw .store(.unavailable("the database has not been steady for long enough to tell that \(name) is silent"))
      }
    }
  }

  func endLease(of member: Member) async {
    _ = await endLeaseIfExited(of: member)
    reconciliation.request()
  }

  /// Ends a failed member's lease early if its process has certainly exited, so that its guard has killed its jobs.
  ///
  /// The lease of a process that has just started, and does not listen yet, is never ended: the store returns only the
  /// leases of processes that have already listened at this address, and they are read before the connection attempt.
  private func endLeaseIfExited(of member: Member) async -> Bool {
    guard core.lifecycle.phase == .open, member.name != node.member else { return false }
    let name = member.nodeName
    do throws(SupervisorError) {
      var leases = try await mappingStoreErrors(await shared.leases(of: name, at: member.profile.address.rawValue))
      if let known = ended[member.name], known.run == member.profile.startedAt {
        leases.removeAll { !known.sessions.contains($0.session) }
      }
      guard !leases.isEmpty, await view.cluster?.hasExited(member, at: member.profile.address.rawValue) == true else {
        return false
      }
      try? await core.loop.sleep(for: PortProbe.guardTime)
      _ = try await mappingStoreErrors(await shared.end(leases))
      ended[member.name] = (member.profile.startedAt, leases.map(\.session))
      core.logger.notice("a node's process has exited; its lease was ended", metadata: ["node": "\(name)"])
      return true
    } catch {
      core.logger.debug("cannot end a lease, trying again", metadata: ["reason": "\(error)"])
      return false
    }
  }
}

import Cluster
import EventLoop
import ExactText
import Gossip
import Logging

/// Checks this node's health, publishes it, and keeps that of all members in the view.
package actor HealthGossip: NodeActor {
  package nonisolated let core: NodeCore
  private let disk: DiskWatch
  private var writeFault: String?
  private var loggedCauses: Set<String> = []

  init(_ core: NodeCore) {
    self.core = core
    disk = DiskWatch(core.local.execution.work.execution.health, on: core.loop)
  }

  /// Also watches the disk of a store, which may differ from that of the work directory.
  package func watchDisk(of directory: String) async { await disk.add(directory) }

  private var starts: StartHealth { local.execution.work.execution.health }

  package var own: NodeHealth {
    NodeHealth(
      canWrite: writeFault == nil, hasSlots: local.execution.slots.total > 0,
      broken: starts.assumeIsolated { Array($0.faults.keys) } + local.unpreparedRunners.map { .code($0) })
  }

  private var causes: [String] {
    (writeFault.map { [$0] } ?? []) + starts.assumeIsolated { Set($0.faults.values).sorted() }
  }

  package var problems: [Problem] {
    if causes.isEmpty { return [] }
    return [
      Problem(
        .nodeUnhealthy, subject: node.rawValue, cause: causes.joined(separator: "; "),
        remedy: "repair the node; it returns to work by itself")
    ]
  }

  /// Runs until it is cancelled.
  package func probePeriodically() async {
    // Either kind of probe may hang, which must not hold up the reports.
    core.tasks.start { [disk] in await disk.run() }
    core.tasks.start { [starts, loop = core.loop] in
      await loop.repeating(every: .seconds(1)) { await starts.probe() }
    }
    await core.loop.repeating(every: .seconds(1)) {
      await disk.tick()
      let hang = await disk.hang
      if core.lifecycle.set(.hungDisk, hang != nil) { view.changed() }
      if let hang { await local.execution.work.execution.releaseUnlaunched(hang) }
      await update()
      logChanges()
    }
  }

  private func logChanges() {
    let current = Set(causes)
    for cause in current.subtracting(loggedCauses) {
      core.logger.warning("this node is unhealthy", metadata: ["reason": "\(cause)"])
    }
    if current.isEmpty, !loggedCauses.isEmpty { core.logger.notice("this node is healthy again") }
    loggedCauses = current
  }

  /// Looks at the disk, and publishes a change of this node's health.
  func check() async {
    await disk.refresh()
    await update()
  }

  private func update() async {
    var fault = await disk.fault
    if fault == nil { fault = await core.store.diskFault() }
    writeFault = fault
    await publish()
  }

  /// Has all members check their health now, before queues are moved.
  package func survey() async {
    _ = await view.ownership.peers.concurrentMap { peer in
      try? await self.peers.ask(peer, within: .seconds(1), "its health") { try await $0.call(Calls.checkHealth) }
    }
    await check()
  }

  /// Announces the record directly, since the usual way waits for a disk write.
  package func publish() async {
    guard let cluster = view.cluster else { return }
    let subject = Self.subject(node.member)
    let known = await cluster.record(subject)
    if NodeHealth(known) != own {
      let version = max(GossipNode.date, (known?.version ?? 0) + 1)
      await cluster.announce([
        Record(kind: subject.kind, name: subject.name, version: version, author: node.member, body: own.body)
      ])
    }
    await read()
  }

  /// Updates the view.
  package func read() async {
    guard let cluster = view.cluster else { return }
    let impaired = await cluster.memberRecords(of: .health).mapValues { NodeHealth($0) }.filter { $1.grade != .healthy }
    guard impaired != view.ownership.impaired else { return }
    view.setImpaired(impaired)
    reconciliation.request()
  }

  private static func subject(_ member: MemberName) -> Record.Subject {
    Record.Subject(kind: .health, name: ExactText(member.rawValue))
  }
}

import Cluster
import EventLoop
import Gossip
import Logging

// A local runner whose job waits for resources moves to a peer that has them free. Only the owner decides, and only a
// queue that runs nothing moves, so no move is made without a job to start and none exceeds a concurrency limit.

extension HealthRouting {
  func moveCrowdedQueues() async {
    guard !isSeekingRoom else { return }
    var crowded: [Runner] = []
    for runner in await local.runners.values where !runner.resources.isEmpty {
      if await shouldLeave(runner) { crowded.append(runner) }
    }
    guard !crowded.isEmpty else { return }
    isSeekingRoom = true
    let sorted = crowded.sorted { $0.name < $1.name }
    core.tasks.start { await self.seekRoom(for: sorted) }
  }

  private func shouldLeave(_ runner: Runner) async -> Bool {
    guard await runner.isCrowdedOut else { return false }
    for other in await local.runners.values where other.queue === runner.queue {
      // Such a service would follow its runner, and take its resources along.
      let hasFollower = local.catalog.services.services(of: other.name).contains { $0.shouldRun && $0.isFloating }
      guard await other.running.isEmpty, !hasFollower else { return false }
    }
    return true
  }

  private func alternatives(for runner: Runner) -> [NodeName] {
    let ownership = view.ownership
    return equipped(
      fittingPeers(of: runner).filter { ownership.isAlternative($0, for: runner.queue.name) }, for: runner)
  }

  private func seekRoom(for crowded: [Runner]) async {
    defer { isSeekingRoom = false }
    let nodes = Set(crowded.flatMap { alternatives(for: $0) }).intersection(view.ownership.present)
    let earlier = await spareResources(of: Array(nodes))
    // A gap between two jobs is no room. Every node may query every other, so the pause grows with the cluster.
    guard (try? await core.loop.sleep(for: .milliseconds(1000 + 100 * nodes.count))) != nil else { return }
    var spare = await spareResources(of: Array(earlier.keys))
    for runner in crowded {
      guard await shouldLeave(runner), core.lifecycle.unreadiness == nil else { continue }
      let (queue, size) = (runner.queue.name, runner.resources)
      let roomy = alternatives(for: runner).filter { peer in
        size.fits(in: earlier[peer] ?? ResourceAmounts()) && size.fits(in: spare[peer] ?? ResourceAmounts())
      }
      guard let target = view.ownership.place(queue, among: Set(roomy)), moving.insert(queue).inserted else { continue }
      defer { moving.remove(queue) }
      spare[target] = spare[target]?.subtracting(size)
      core.logger.notice(
        "moving a queue to a node with free resources", metadata: ["queue": "\(queue)", "node": "\(target)"])
      do throws(SupervisorError) { try await hosting.move(queue, to: target) } catch {
        core.logger.warning(
          "cannot move a queue, trying again", metadata: ["queue": "\(queue)", "reason": "\(error)"])
      }
    }
  }

  /// Leaves out the nodes that do not respond.
  private func spareResources(of nodes: [NodeName]) async -> [NodeName: ResourceAmounts] {
    let answers = await nodes.concurrentMap(on: core.loop) { [peers = self.peers] (name) -> NodeActivity? in
      try? await peers.ask(name, within: .seconds(2), "its free resources") { try await $0.call(Calls.activity) }
    }
    var spare: [NodeName: ResourceAmounts] = [:]
    for case let answer? in answers { spare[answer.slots.node] = answer.resources?.spare }
    return spare
  }
}

// A registration in a cluster, where another node may claim the same runner at the same time.

import EventLoop
import SQLiteJobStore
import Supervisor
import Synchronization
import TestKit
import Testing

@testable import Cluster
@testable import Execution
@testable import Gossip
@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry
@testable import Runners
@testable import Wire

@Suite(.timeLimit(.minutes(5)))
struct RunnerHostingTests {
  @Test("a registration whose claim does not win is an error, and one that wins is none")
  func losing() async throws {
    let directory = TemporaryDirectory()
    let loop = try EventLoop()
    loop.start()
    let store = try await SQLiteJobStore.open(path: "\(directory.path)/jobs.db", loop: loop, logger: .silent)
    let me = MemberName("n1")
    let system = ClusterSystem(node: me, loop: loop, errors: SupervisorError.self) {
      (peer, _, _) throws(ClusterError) in throw .unreachable(peer, reason: "this node is alone")
    }
    let registry = RunnerRegistry(
      context: RunnerContext(
        loop: loop, store: store, executors: try Executors([]),
        settings: JobSettings(node: NodeName(trusted: "n1"), instance: store.instance),
        processes: ProcessGuard(loop: loop, command: nil, logger: .silent), launcher: try Launcher(),
        workspaces: try Workspaces(at: "\(directory.path)/work", loop: loop, logger: .silent), logger: .silent),
      system: system)
    try await registry.recover()
    let ghost = MemberName("ghost")
    // News of the other's claim is on its way from gossip to the domain for as long as this test takes.
    let cluster = try ClusterNode(
      ClusterNode.Configuration(
        name: me, cluster: "test", listen: try SocketAddress(host: "127.0.0.1", port: 0),
        keys: [[UInt8](repeating: 1, count: 32)], snapshotPath: "\(directory.path)/peers"),
      on: loop, logger: .silent, server: { _ in [] },
      onEvent: { event in
        if case .claim(let claim) = event, claim.owner == ghost { return }
        registry.handle(event)
      })
    try await cluster.start()
    await registry.join(cluster)
    await cluster.announce([
      RunnerClaim(runner: "r", queue: "r", owner: ghost, epoch: 100, revision: 1, state: .running)
    ])
    await #expect(throws: SupervisorError.self) {
      try await registry.runners.register(RunnerName(trusted: "r"), queue: QueueName(trusted: "r"))
    }
    #expect(await cluster.claim(of: "r")?.owner == ghost)
    try await registry.runners.register(RunnerName(trusted: "s"), queue: QueueName(trusted: "s"))
    #expect(registry.runners.list.map(\.rawValue) == ["s"])
    await registry.shutDown(within: .zero)
    await registry.end()
    await store.close()
    await loop.stop()
  }

  @Test(arguments: [true, false])
  func `a runner that comes back before its move has returned stays here`(hasSeenClaim: Bool) async throws {
    let duringMove = Mutex<(@Sendable () async -> Void)?>(nil)
    var options = TestNode.Options()
    options.peers = { _ throws(ClusterError) in
      guard let action = duringMove.withLock({ $0.take() }) else {
        // The takeover asks what the former owner still has.
        return [ClusterSystem.Outcome.value.rawValue] + QueueLeftovers(runners: [], starts: [], now: .now).wireBytes
      }
      await action()
      return [ClusterSystem.Outcome.value.rawValue]
    }
    try await TestNode.run(options) { node async throws in
      let (registry, peer) = (node.registry, NodeName(trusted: "n2"))
      let (name, queue) = (RunnerName(trusted: "r"), QueueName(trusted: "q"))
      await registry.placement.open(at: nil)
      await registry.placement.stop()
      let profile = MemberProfile(address: MemberAddress("127.0.0.1:1"))
      registry.view.learn(sampleMember("n1", .alive))
      registry.view.learn(
        Member(name: peer.member, profile: profile, incarnation: Incarnation(1), state: .alive, since: .zero))
      duringMove.withLock {
        $0 = {
          if hasSeenClaim {
            let claim = RunnerClaim(RegisteredRunner(name: name, queue: queue, epoch: 2), owner: peer)
            registry.view.learn(claim)
            await registry.hosting.yield(claim)
          }
          try? await registry.hosting.takeOver([RegisteredRunner(name: name, queue: queue, epoch: 3)], from: peer)
        }
      }
      try await registry.hosting.move(queue, to: peer)
      for claim in [registry.view.claim(of: name), await registry.hosting.claims().first] {
        #expect(claim?.owner == MemberName("n1") && claim?.epoch == 3)
      }
    }
  }

  @Test func `a runner whose new owner is slow to host it is unreachable, not unknown`() async throws {
    var options = TestNode.Options()
    options.peers = { peer throws(ClusterError) in throw .unreachable(peer, reason: "it is busy") }
    try await TestNode.run(options) { node async throws in
      let (registry, name, owner) = (node.registry, RunnerName(trusted: "moving"), NodeName(trusted: "n1"))
      await registry.placement.open(at: nil)
      await registry.placement.stop()
      registry.view.learn(sampleMember("n1", .alive))
      registry.view.learn(RunnerClaim(RegisteredRunner(name: name, queue: QueueName(trusted: "m")), owner: owner))
      let job = Job(id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: name, executor: .shell)
      let (run, status) = (
        Task { try await registry.submissions.run(job) }, Task { try await registry.runners.status(name) }
      )
      let expected = SupervisorError.ownerUnreachable([owner], "runner moving is being moved or removed")
      let request = WorkRequest(runner: name, worker: WorkerName(trusted: "w"))
      await #expect(throws: expected) { try await registry.leases.fetch(request) }
      await #expect(throws: expected) { try await run.value }
      await #expect(throws: expected) { try await status.value }
    }
  }

  @Test func `a stop that waits for a job does not bring back a runner that is removed meanwhile`() async throws {
    try await TestNode.run { node async throws in
      let (registry, name) = (node.registry, RunnerName(trusted: "own"))
      try await registry.runners.register(name, queue: QueueName(trusted: "own"))
      _ = try await node.call(
        "jobs.submit", ["secret": .string(Key.user), "jobs": [job("j", "sleep 600", runner: "own")]])
      try await node.expect("j", becomes: "running")
      let stop = Task { try await registry.runners.stop(name, force: false) }
      #expect(try await eventually { try await registry.runners.status(name).state == .stopping })
      try await registry.runners.remove(name)
      await #expect(throws: SupervisorError.runnerNotFound(name)) { try await stop.value }
      #expect(try await !node.store.registeredRunners().contains { $0.name == name })
    }
  }

  @Test func `of two acquisitions of a runner that overlap, the store keeps the one that won`() async throws {
    var options = TestNode.Options()
    options.peers = { peer throws(ClusterError) in throw .unreachable(peer, reason: "it is busy") }
    try await TestNode.run(options) { node async throws in
      let (registry, name) = (node.registry, RunnerName(trusted: "s"))
      await registry.placement.open(at: nil)
      await registry.placement.stop()
      let host: @Sendable (UInt64) async -> Void = { epoch in
        try? await registry.hosting.host([RegisteredRunner(name: name, queue: QueueName(trusted: "s"), epoch: epoch)])
      }
      try await inOneIteration(of: node.loop, { await host(3) }, { await host(2) })
      #expect(registry.view.claim(of: name)?.epoch == 3)
      #expect(try await node.store.registeredRunners().first { $0.name == name }?.epoch == 3)
    }
  }

  @Test func `a removal outranks a claim that arrives while it is being stored`() async throws {
    try await TestNode.run { node async throws in
      let (registry, name, queue) = (node.registry, RunnerName(trusted: "s"), QueueName(trusted: "s"))
      try await registry.runners.register(name, queue: queue)
      await registry.placement.stop()
      let adoption = RunnerClaim(RegisteredRunner(name: name, queue: queue, epoch: 5), owner: NodeName(trusted: "n2"))
      try await inOneIteration(
        of: node.loop, { try await registry.hosting.remove(name) }, { registry.view.learn(adoption) })
      #expect(registry.view.claim(of: name) == nil && registry.view.ownership.nextEpoch(name) == 7)
    }
  }

  @Test func `a drain does not overlook a runner that is arriving`() async throws {
    var options = TestNode.Options()
    options.runners = []
    try await TestNode.run(options) { node async throws in
      let hosting = node.registry.hosting
      let entry = RegisteredRunner(name: RunnerName(trusted: "s"), queue: QueueName(trusted: "s"), epoch: 1)
      // The node is alone, so the drain fails if it sees the runner.
      await #expect(throws: SupervisorError.nodeUnavailable(nil, "there is no other node that could take the queue s"))
      {
        try await inOneIteration(of: node.loop, { try await hosting.host([entry]) }, { try await hosting.moveAll() })
      }
    }
  }

  /// Begins `second` on the loop as soon as `first` has suspended, and waits for both.
  private func inOneIteration(
    of loop: EventLoop, _ first: @escaping @Sendable () async throws -> Void,
    _ second: @escaping @Sendable () async throws -> Void
  ) async throws {
    try await Task(executorPreference: loop) {
      for task in [first, second].map({ body in Task(executorPreference: loop) { try await body() } }) {
        try await task.value
      }
    }.value
  }
}

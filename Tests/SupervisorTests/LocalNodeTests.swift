import EventLoop
import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct LocalNodeTests {
  @Test func `runners share a queue, which goes with the last of them`() async throws {
    try await withContext { context, _ in
      let local = LocalNode(context, configured: [])
      let names = ["a", "b"].map { RunnerName(trusted: $0) }
      for name in names {
        await local.add(RunnerSettings(name: name, queue: QueueName(trusted: "q")), isStopped: false, epoch: 4)
      }
      #expect(await local.placementState.hosted == [names[0]: 4, names[1]: 4])
      for (name, queues) in zip(names, [1, 0]) {
        #expect(await local.detach(name, for: NodeName(trusted: "m"), epoch: 5)?.name == name)
        #expect(await local.queues.count == queues)
      }
      await #expect(throws: SupervisorError.runnerNotFound(names[0])) { try await local.runner(names[0]) }
      // Without a lease the runner may well exist, so the client is to try again.
      context.lifecycle.suspend("no lease")
      await #expect(throws: SupervisorError.store(.unavailable("no lease"))) { try await local.runner(names[0]) }
    }
  }
}

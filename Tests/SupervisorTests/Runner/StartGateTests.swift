import JobFixtures
import TestKit
import Testing

@testable import JobModel
@testable import Queueing
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct StartGateTests {
  @Test func `a hold lasts until its queue has nothing to retry or is closed`() async throws {
    try await withContext { context, _ in
      let (gate, queue) = (context.gate, context.local.makeQueue(QueueName(trusted: "q")))
      await gate.failed(queue, sampleJob().id, .store, "busy", pause: .milliseconds(1))
      #expect(await eventually { await gate.summary == nil })
      await gate.failed(queue, sampleJob().id, .store, "full", pause: .seconds(3600))
      // Only the start of a trial job lifts a hold.
      await gate.started(queue, sampleJob().id)
      #expect(await gate.reason(of: queue.name) == "full")
      #expect(await gate.statistics.refusals == ["store": 2])
      await queue.close()
      #expect(await gate.summary == nil)
    }
  }
}

import JobModel
import JobStoreConformance
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct CommitterTests {
  @Test("a commit whose answer was lost is settled: every step happened once, and its caller is told so")
  func inDoubt() async throws {
    try await withProxy { fixture, store, proxy in
      let job = Job.sample("job")
      let steps: [(String, () async throws -> Bool)] = [
        ("create", { try await store.create(.created(job)).isNew }),
        ("enqueue", { try await store.transition(job.id, .enqueue(at: .at(1))).status == .queued }),
        ("start", { try await store.transition(job.id, .start(at: .at(2))).attempt == 1 }),
        ("spawned", { try await store.transition(job.id, .spawned(.sample, at: .at(3))).process == .sample }),
        ("requeue", { try await store.transition(job.id, .requeue(at: .at(4))).status == .queued }),
        ("start again", { try await store.transition(job.id, .start(at: .at(5))).attempt == 2 }),
        ("finish", { try await store.transition(job.id, .completed()).status == .completed }),
      ]
      for (number, step) in steps.enumerated() {
        // The statement is prepared at its first use, and named after that: either way COMMIT closes the message.
        await proxy.swallow("commit\0")
        #expect(try await step.1(), "\(step.0)")
        #expect(await proxy.cutCount() == number + 1, "\(step.0)")
      }
      await proxy.swallow("commit\0")
      try await store.delete(job.id)
      await expect(.notFound(job.id)) { _ = try await store.record(job.id) }
      #expect(await proxy.cutCount() == steps.count + 1)
    }
  }

  @Test("a commit that stays on its way until another connection has written is refused when it arrives")
  func lateCommit() async throws {
    try await withProxy { fixture, store, proxy in
      let job = Job.sample("job")
      try await store.make(job, .queued)
      await proxy.keepBack("commit\0")
      // Sent, not answered, and sent again on the next connection.
      #expect(try await store.transition(job.id, .start(at: .at(2))).attempt == 1)
      #expect(try await store.transition(job.id, .requeue(at: .at(3))).status == .queued)
      await proxy.letThrough()
      // ReadyForQuery: the server has dealt with all of it.
      #expect(await eventually { await proxy.hasAnsweredLate("Z\0\0\0\u{5}") })
      let present = try await store.record(job.id)
      #expect(present.status == .queued && present.attempt == 1, "it was started by a connection that is no more")
    }
  }
}

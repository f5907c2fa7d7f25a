import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import Synchronization
import TestKit
import Testing

@testable import PostgresJobStore

// Jobs that a node queues for a runner whose owner it cannot reach: two processes that share the database, and nothing else.

@Suite("Jobs for another owner", .timeLimit(.minutes(10)))
struct ArrivalReaderTests {
  private static let name = RunnerName(trusted: "runner")

  /// - Parameter body: gets the owner, what it was told, and another node's store.
  private func withOwner(
    isHeard: Bool, _ body: (StoreFixture, PostgresJobStore, Told, PostgresJobStore) async throws -> Void
  ) async throws {
    try await StoreFixture.with { fixture in
      let owner = try await fixture.open(fixture.options(node: "owner"))
      let other = try await fixture.open(fixture.options(node: "other"))
      let told = Told()
      await owner.observe { told.note($0) }
      _ = try await owner.claim([RegisteredRunner(name: Self.name, queue: QueueName(trusted: "q"))], consented: false)
      // Without it a store tells nobody.
      if !isHeard { await Task(executorPreference: fixture.loop) { await other.controlConnector.close() }.value }
      try await body(fixture, owner, told, other)
    }
  }

  @Test("are told to the owner, with their place in line; again is harmless, and another job is refused")
  func told() async throws {
    try await withOwner(isHeard: true) { fixture, owner, told, other in
      let first = try await owner.create(.queued(.sample("first")))
      #expect(first.isNew)
      guard case .created(let record) = try await other.createForOwner(.queued(.sample("job"))) else {
        Issue.record("it was there")
        return
      }
      #expect(await eventually { told.arrived == ["job"] })
      #expect(told.isComplete)
      #expect(try await owner.waiting([Self.name], after: 0, limit: 9).map(\.id.rawValue) == ["first", "job"])
      #expect(try await other.createForOwner(.queued(.sample("job"))) == .existed(record))
      await expect(.conflict(JobID(trusted: "job"))) {
        _ = try await other.createForOwner(.queued(.sample("job", payload: "another")))
      }
      // The owner runs it like any other, and who queued it hears of the end.
      let end = Task { try await other.finished(JobID(trusted: "job")) }
      _ = try await owner.transition(JobID(trusted: "job"), .start(at: .at(1)))
      _ = try await owner.transition(JobID(trusted: "job"), .completed())
      #expect(try await end.value.status == .completed)
    }
  }

  @Test("do not make a new owner fetch the backlog that it has adopted")
  func afterAdoption() async throws {
    try await withOwner(isHeard: true) { _, former, _, adopter in
      _ = try await former.create(.queued(.sample("adopted")))
      let told = Told()
      await adopter.observe { told.note($0) }
      let runner = RegisteredRunner(name: Self.name, queue: QueueName(trusted: "q"), epoch: 9)
      #expect(try await adopter.claim([runner], consented: true).count == 1)
      _ = try await former.createForOwner(.queued(.sample("job")))
      #expect(await eventually { told.arrived.contains("job") })
      #expect(told.arrived == ["job"])
    }
  }

  @Test("are known to the owner before it answers whoever comes later, though nobody has told it")
  func beforeLaterJobs() async throws {
    try await withOwner(isHeard: false) { fixture, owner, told, other in
      _ = try await owner.create(.queued(.sample("before")))
      for round in 0..<3 {
        _ = try await other.createForOwner(.created(.sample("job-\(round)")))
        _ = try await other.enqueueForOwner(JobID(trusted: "job-\(round)"))
        _ = try await other.createForOwner(.queued(.sample("next-\(round)")))
        let count = told.arrivingCount
        _ = try await owner.create(.queued(.sample("later-\(round)")))
        // Said before the answer; read soon after it.
        #expect(told.arrivingCount == count + 1)
        #expect(await eventually { told.arrived.suffix(2) == ["job-\(round)", "next-\(round)"] && told.isComplete })
      }
      // Each once; what the owner queued itself between them may come with them.
      #expect(
        told.arrived.filter { !$0.hasPrefix("later") } == (0..<3).flatMap { ["job-\($0)", "next-\($0)"] })
    }
  }

  @Test("are found by the owner's next look, should nothing else happen")
  func byLooking() async throws {
    try await withOwner(isHeard: false) { fixture, owner, told, other in
      _ = try await other.createForOwner(.queued(.sample("job")))
      #expect(told.arrivingCount == 0)
      _ = try await owner.ownedRunners()
      #expect(await eventually { told.arrived == ["job"] && told.isComplete })
    }
  }

  @Test("are known to an owner that has queued them itself, not knowing yet that it is one")
  func byOwner() async throws {
    try await withOwner(isHeard: false) { fixture, owner, told, other in
      _ = try await owner.createForOwner(.queued(.sample("job")))
      _ = try await owner.create(.queued(.sample("later")))
      #expect(told.arrivingCount == 1)
      #expect(await eventually { told.arrived == ["job"] && told.isComplete })
    }
  }

  @Test("are refused once their runner was removed")
  func removed() async throws {
    try await withOwner(isHeard: false) { fixture, owner, told, other in
      _ = try await other.createForOwner(.created(.sample("job")))
      try await owner.forget(Self.name)
      let job = JobID(trusted: "job")
      await expect(.fenced(job)) { _ = try await other.enqueueForOwner(job) }
      let late = JobID(trusted: "late")
      await expect(.fenced(late)) { _ = try await other.createForOwner(.queued(.sample("late"))) }
      await expect(.notFound(late)) { _ = try await other.enqueueForOwner(late) }
    }
  }
}

/// What an owner was told of jobs that others queued for it.
private final class Told: Sendable {
  private let state = Mutex<(arriving: Int, arrived: [String], isComplete: Bool)>((0, [], true))
  var arrivingCount: Int { state.withLock { $0.arriving } }
  var arrived: [String] { state.withLock { $0.arrived } }
  var isComplete: Bool { state.withLock { $0.isComplete } }

  func note(_ event: SharedStoreEvent) {
    state.withLock { state in
      switch event {
      case .arriving:
        state.arriving += 1
        state.isComplete = false
      case .arrived(let jobs, of: _, let isLast):
        state.arrived += jobs.map(\.id.rawValue)
        state.isComplete = isLast
      default: break
      }
    }
  }
}

import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10))) struct RunningRowTests {
  private let runner = RunnerName(trusted: "r")
  private let id = JobID(trusted: "job")
  private let lease = JobLease(number: .max, seconds: 60, worker: WorkerName(trusted: "w"))

  /// Runs `body` with the owner of a leased job, a peer, and a way to run SQL.
  private func withLeasedJob(
    _ body: (PostgresJobStore, PostgresJobStore, (String) throws -> Void) async throws -> Void
  ) async throws {
    try await StoreFixture.with { fixture in
      let (owner, peer) = (try await fixture.open(), try await fixture.open(fixture.options(node: "n2")))
      _ = try await owner.claim([RegisteredRunner(name: runner, queue: QueueName(trusted: "q"))], consented: false)
      try await owner.make(.sample("job", runner: "r"), .queued)
      _ = try await owner.transition(id, .start(at: .now, lease: lease))
      let database = String(fixture.url.split(separator: "/").last!)
      try await body(owner, peer) { _ = try PostgresServer.shared.get().sql($0, database: database) }
    }
  }

  @Test func `a recorded renewal thwarts a revocation, and a revocation ends the renewals`() async throws {
    try await withLeasedJob { owner, peer, sql in
      let token = WorkLease(job: id, runner: runner, number: lease.number)
      #expect(try await peer.recordRenewal(of: token), "a live owner may be unreachable")
      try sql("UPDATE hero_jobs SET start_ticks = NULL")
      // The owner revives a lease that has ended, so the row of a silent one is made up.
      let beat = LeaseKeeper.beatMarker << 32
      func silence(beat: Int64) throws {
        try sql(
          """
          DELETE FROM hero_nodes WHERE session = 7;
          INSERT INTO hero_nodes (session, name, instance, writer, length, beat, is_over)
            VALUES (7, 'n3', 'i', 0, 15, \(beat), true);
          UPDATE hero_jobs SET session = 7
          """)
      }
      try silence(beat: 1)
      #expect(try await !peer.recordRenewal(of: token), "0.4.0 would ignore it")
      try silence(beat: beat)
      #expect(try await !peer.recordRenewal(of: WorkLease(job: id, runner: runner, number: 1)))
      #expect(try await peer.recordRenewal(of: token))
      #expect(try await owner.record(id).process == nil)
      #expect(try await owner.revoke(lease, of: id, known: .zero) == nil, "the row has another session")

      try sql("UPDATE hero_jobs SET session = \(owner.session)")
      let one = RecordedRenewals(count: 1)
      #expect(try await owner.ownRunningRows().map(\.renewals) == [one])
      #expect(try await owner.revoke(lease, of: id, known: .zero) == one)
      #expect(try await owner.revoke(lease, of: id, known: one) == .revoked)
      try silence(beat: beat)
      #expect(try await !peer.recordRenewal(of: token))
    }
  }

  @Test func `a silent owner's job takes output within the limit, and is adopted only with its runner`() async throws {
    try await withLeasedJob { owner, peer, sql in
      let (token, silent) = (WorkLease(job: id, runner: runner, number: lease.number), [owner.session])
      func keep(_ number: Int, for sessions: [Int64]) async throws -> Bool {
        try await peer.keep(
          OutputPiece(number: number, output: JobOutput(stdout: [1, 2])), of: token, for: sessions, limit: 5)
      }
      #expect(try await !keep(0, for: [7]))
      for number in [0, 1, 1, 2] { #expect(try await keep(number, for: silent) == (number < 2)) }
      #expect(try await peer.adopt(ended: token, from: silent) == nil)
      try sql("UPDATE hero_runners SET session = \(peer.session)")
      #expect(try await peer.adopt(ended: WorkLease(job: id, runner: runner, number: 1), from: silent) == nil)
      #expect(try await peer.adopt(ended: token, from: [7]) == nil)
      #expect(try await peer.adopt(ended: token, from: silent)?.job.id == id)
      #expect(try await owner.confirmedRows(of: [id]).map(\.session) == [peer.session])
      await #expect(throws: JobStoreError.fenced(id)) { try await owner.transition(id, .requeue(at: .now)) }
    }
  }

  @Test func `runners are released only if the lease was not renewed since, and it stays in force`() async throws {
    try await withLeasedJob { owner, peer, _ in
      let stale = try #require(await peer.peerLeases().first)
      await owner.renew()
      #expect(try await peer.releaseRunners(of: stale) == 0)
      #expect(try await eventually { try await peer.releaseRunners(of: peer.peerLeases()[0]) == 1 })
      #expect(try await peer.ownedRunners().map(\.isAlive) == [false])
      #expect(try await peer.backlog(of: [runner], limit: 1).running.map(\.isLost) == [false])
      _ = try await owner.transition(id, .requeue(at: .now))
      await #expect(throws: JobStoreError.fenced(id)) { try await owner.transition(id, .start(at: .now, lease: nil)) }
    }
  }

  @Test func `the end of an attempt does not apply to a job whose start was lost`() async throws {
    try await withLeasedJob { owner, _, sql in
      try sql(
        "UPDATE hero_jobs SET status = 1, attempt = 0, session = NULL, node = NULL, lease = NULL, started_at = NULL")
      let ending = EndDetails(.exit, isOfAttempt: true)
      await #expect(throws: JobStoreError.fenced(id)) {
        try await owner.transition(id, .finish(.failed, .error("no"), nil, at: .now), ending: ending, accepted: nil)
      }
      #expect(try await owner.record(id).status == .queued)
    }
  }

  @Test func `a row is confirmed or disowned only while it is unchanged`() async throws {
    try await withLeasedJob { owner, peer, _ in
      let stale = try await owner.ownRunningRows()
      #expect(try await peer.ownRunningRows() == [])
      #expect(try await owner.confirm(stale).map(\.job.id) == [id])
      _ = try await owner.transition(id, .requeue(at: .now))
      _ = try await owner.transition(id, .start(at: .now, lease: lease))
      #expect(try await owner.confirm(stale).isEmpty)
      try await owner.disown(stale)
      let row = try #require(await peer.runningRow(id))
      #expect(row.session == owner.session)
      try await peer.disown([row])
      #expect(try await owner.backlog(of: [runner], limit: 1).running.map(\.isLost) == [true])
    }
  }
}

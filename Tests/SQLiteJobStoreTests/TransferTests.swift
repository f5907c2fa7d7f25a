import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

@Suite("Jobs between SQLite stores", .timeLimit(.minutes(5)))
struct TransferTests {
  private let giver = NodeName(trusted: "giver")
  private let receiver = NodeName(trusted: "receiver")

  private func id(_ number: Int) -> TransferID { TransferID(trusted: "t\(number)") }
  private func moved(_ job: Job, _ number: Int) -> MovedJob {
    MovedJob(transfer: id(number), job: job.id, runner: job.runner, receiver: receiver)
  }

  @Test("what is kept is no job of the node, outlives a restart, and becomes one as it was offered")
  func incoming() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      var record = JobRecord(job: .sample("a"), status: .queued, attempt: 2, createdAt: .at(0))
      record.position = QueuePosition.first(of: 3) + 17
      let (a, b) = (record, JobRecord.created(.sample("b")))
      let jobs = [a, b].enumerated().map { IncomingJob(transfer: id($0), record: $1, giver: giver) }
      try await store.keep(jobs)
      #expect(try await store.query(JobQuery()).jobs.isEmpty)
      #expect(try await store.unfinished().isEmpty)
      await fixture.close(store)

      let again = try await fixture.open()
      let kept = try await again.transfers()
      #expect(kept.incoming == jobs && kept.moved.isEmpty)
      #expect(try await again.admit(jobs[0]) == .created(a))
      #expect(try await again.record(a.job.id) == a)
      // Once more is no second job.
      #expect(try await again.admit(jobs[0]) == .existed(a))
      try await again.drop([id(1)])
      #expect(try await again.transfers().incoming.isEmpty)
      await fixture.close(again)

      // An arrival does not take the order of what is queued here later.
      let last = try await fixture.open()
      let unfinished = try await last.unfinished()
      #expect(unfinished.map(\.position) == [QueuePosition.first(of: 3) + 17])
      var next = JobRecord.queued(.sample("c"))
      next.position = QueuePosition.first(of: 4)
      guard case .created(let created) = try await last.create(next, output: nil) else {
        Issue.record("c is not new")
        return
      }
      #expect(created.position! > unfinished[0].position!)
      await fixture.close(last)
    }
  }

  @Test(arguments: 0..<6)
  func `positions continue after the highest counter of any runner and generation`(highest: Int) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for number in 0..<6 {
        var record = JobRecord.queued(.sample("j\(number)", runner: "r\(number / 3)"))
        record.position = QueuePosition.first(of: UInt64(number % 3)) + Int64(number == highest ? 100 : number + 1)
        let job = IncomingJob(transfer: id(number), record: record, giver: giver)
        try await store.keep([job])
        _ = try await store.admit(job)
      }
      await fixture.close(store)
      let again = try await fixture.open()
      let next = JobRecord.queued(.sample("next"))
      _ = try await again.create(next, output: nil)
      #expect(try await again.record(next.job.id).position == 101)
      await fixture.close(again)
    }
  }

  @Test("what its attempts wrote goes along, the last attempts first where it is much")
  func pieces() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let id = JobID(trusted: "a")
      try await store.make(.sample("a"), .running)
      for attempt in 1...3 {
        let output = JobOutput(stdout: [UInt8](repeating: UInt8(attempt), count: 1000))
        try await store.keep([OutputPiece(number: 0, output: output)], of: id, attempt: attempt)
        _ = try await store.transition(id, .requeue(at: .at(1)))
        if attempt < 3 { _ = try await store.transition(id, .start(at: .at(1))) }
      }
      #expect(try await store.pieces(of: id, atMost: 10_000).map(\.attempt) == [3, 2, 1])
      let pieces = try await store.pieces(of: id, atMost: 2500)
      #expect(pieces.map(\.attempt) == [3, 2])
      var record = JobRecord(job: .sample("b"), status: .queued, attempt: 3, createdAt: .at(0))
      record.position = 17
      try await store.keep([IncomingJob(transfer: self.id(1), record: record, giver: giver, pieces: pieces)])
      await fixture.close(store)

      let again = try await fixture.open()
      let kept = try await again.transfers().incoming
      #expect(try await again.admit(kept[0]) == .created(record))
      let b = record.job.id
      #expect(try await again.output(b, attempt: 3).stdout == [UInt8](repeating: 3, count: 1000))
      #expect(try await again.output(b, attempt: 2).stdout.first == 2)
      #expect(try await again.output(b, attempt: 1) == JobOutput())
      let left = try again.pool.read { try $0.int("SELECT count(*) FROM incoming_pieces") }
      #expect(left == 0)
      await fixture.close(again)
    }
  }

  @Test("a job goes only as it was offered, and leaves a trace until that is forgotten")
  func outgoing() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let job = Job.sample("a")
      _ = try await store.create(.queued(job), output: nil)
      for (status, attempt) in [(JobStatus.created, 0), (.queued, 1), (.running, 0)] {
        await #expect(throws: JobStoreError.wrongState(job.id, .queued)) {
          try await store.move(moved(job, 1), from: status, attempt: attempt)
        }
      }
      _ = try await store.transition(job.id, .start(at: .at(1)))
      await #expect(throws: JobStoreError.wrongState(job.id, .running)) {
        try await store.move(moved(job, 1), from: .queued, attempt: 0)
      }
      _ = try await store.transition(job.id, .requeue(at: .at(2)))
      #expect(try await store.transfers().moved.isEmpty)
      // Who waits for its end is told that it is not here any more.
      let end = Task { try await store.finished(job.id) }
      try await store.move(moved(job, 1), from: .queued, attempt: 1)
      await #expect(throws: JobStoreError.notFound(job.id)) { try await end.value }
      await #expect(throws: JobStoreError.notFound(job.id)) {
        try await store.move(moved(job, 2), from: .queued, attempt: 1)
      }
      await fixture.close(store)

      let again = try await fixture.open()
      await #expect(throws: JobStoreError.notFound(job.id)) { try await again.record(job.id) }
      #expect(try await again.transfers().moved == [moved(job, 1)])
      // It may come back while the trace is there.
      let incoming = IncomingJob(transfer: id(3), record: JobRecord.created(job), giver: receiver)
      try await again.keep([incoming])
      #expect(try await again.admit(incoming).isNew)
      try await again.forgetMoved([id(1)])
      #expect(try await again.transfers().moved.isEmpty)
      #expect(try await again.record(job.id).status == .created)
      await fixture.close(again)
    }
  }

  @Test("a job that is moved and one that starts at the same time do not both succeed")
  func race() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for number in 0..<200 {
        let job = Job.sample("\(number)")
        _ = try await store.create(.queued(job), output: nil)
        async let start = try? store.transition(job.id, .start(at: .at(1)))
        async let move: Bool = {
          do {
            try await store.move(moved(job, number), from: .queued, attempt: 0)
            return true
          } catch { return false }
        }()
        let (isStarted, isMoved) = (await start != nil, await move)
        #expect(isStarted != isMoved)
      }
      await fixture.close(store)
    }
  }

  @Test("a copy is dropped only as long as nobody has started it")
  func dropCreated() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for status in JobStatus.allCases {
        let job = Job.sample("\(status)")
        let record = try await store.make(job, status)
        if status == .created {
          let end = Task { try await store.finished(job.id) }
          try await store.dropCreated(job.id)
          await #expect(throws: JobStoreError.notFound(job.id)) { try await end.value }
        } else {
          await #expect(throws: JobStoreError.wrongState(job.id, status)) { try await store.dropCreated(job.id) }
          #expect(try await store.record(job.id) == record)
        }
      }
      await fixture.close(store)
    }
  }

  @Test("the jobs of a runner wait in the order of their positions, not of their creation")
  func order() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let ids = (0..<5).map { JobID(trusted: "\($0)") }
      for id in ids { _ = try await store.create(.created(.sample(id.rawValue))) }
      for id in ids.reversed() { _ = try await store.transition(id, .enqueue(at: .at(1))) }
      let runner = RunnerName(trusted: "runner")
      #expect(try await store.waiting(of: runner, limit: 9) == ids.reversed())
      #expect(try await store.waiting(of: runner, limit: 2) == [ids[4], ids[3]])
      await fixture.close(store)
    }
  }

  @Test("a job of the same id and other fields keeps its place")
  func conflict() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let present = JobRecord.created(.sample("a", payload: "mine"))
      _ = try await store.create(present, output: nil)
      let incoming = IncomingJob(transfer: id(1), record: .created(.sample("a", payload: "theirs")), giver: giver)
      try await store.keep([incoming])
      await #expect(throws: JobStoreError.conflict(present.job.id)) { _ = try await store.admit(incoming) }
      #expect(try await store.record(present.job.id) == present)
      #expect(try await store.transfers().incoming == [incoming])
      await fixture.close(store)
    }
  }
}

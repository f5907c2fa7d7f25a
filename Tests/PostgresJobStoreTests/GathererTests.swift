import EventLoop
import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct GathererTests {
  private static func number(_ sql: String, in store: isolated PostgresJobStore) -> Task<Int64?, Never> {
    Task.immediate { try? await store.pool.read([Statement(sql: "SELECT (\(sql))::bigint")])[0].first?.int(0) }
  }

  @Test func `concurrent reads share a request`() async throws {
    try await StoreFixture.onStore { store in
      // The statements of one request share a transaction, and so its time.
      let reads = (0..<100).map { _ in Self.number("extract(epoch FROM now()) * 1e6", in: store) }
      var times: Set<Int64?> = []
      for read in reads { times.insert(await read.value) }
      #expect(times.count == 1 && !times.contains(nil))
    }
  }

  @Test func `a rejected read fails alone`() async throws {
    try await StoreFixture.onStore { store in
      let reads = (0..<5).map { Self.number("12 / (\($0) - 2)", in: store) }
      var found: [Int64?] = []
      for read in reads { found.append(await read.value) }
      #expect(found == [-6, -12, nil, 12, 6])
    }
  }

  @Test func `a rejected write fails alone`() async throws {
    try await StoreFixture.onStore { store in
      let writes = [1, 2, 1, 3].map { position in
        let insert = Statement(sql: "INSERT INTO hero_log VALUES ('other', \(position), now(), 'j', 'r', '', '')")
        return Task.immediate { (try? await store.sharedWrites.write([insert])) != nil }
      }
      var outcomes: [Bool] = []
      for write in writes { outcomes.append(await write.value) }
      #expect(outcomes == [true, true, false, true])
      #expect(await Self.number("SELECT count(*) FROM hero_log WHERE node = 'other'", in: store).value == 3)
    }
  }

  @Test func `time behind requests that succeed is no timeout`() async throws {
    try await StoreFixture.onStore { store in
      let slow = (0..<6).map { _ in
        Task.immediate { try await store.committer.write([Statement(sql: "SELECT pg_sleep(0.9)")]).count }
      }
      try await store.make(.sample("job"), .queued)
      for write in slow { #expect(try await write.value == 1) }
      #expect(await store.unavailability() == nil && store.statistics.stalls == 0)
    }
  }

  @Test func `the end of an attempt waits for its queued output, of which the newest copy counts`() async throws {
    try await StoreFixture.onStore { store in
      let id = JobID(trusted: "job")
      try await store.make(.sample("job"), .running)
      // Each fills a transaction, so the end would overtake all but the first.
      let pieces = [(0, 1), (1, 2), (2, 3), (2, 4)].map { number, byte in
        OutputPiece(number: number, output: JobOutput(stdout: Array(repeating: UInt8(byte), count: 1 << 20)))
      }
      let uploads = pieces.map { piece in Task.immediate { try await store.keep([piece], of: id, attempt: 1) } }
      uploads[1].cancel()
      _ = try await store.transition(id, .requeue(at: .now))
      let stdout = try await store.output(id, attempt: 1).stdout
      #expect(stride(from: 0, to: stdout.count, by: 1 << 20).map { stdout[$0] } == [1, 2, 4])
      for upload in uploads { try await upload.value }
    }
  }

  @Test func `a job's start shares the commit that clears its dependencies`() async throws {
    try await StoreFixture.onStore { store in
      let id = JobID(trusted: "job")
      try await store.make(.sample("job"), .queued)
      let before = store.statistics.writes.commits
      let cleared = Task.immediate { try await store.transition(id, .narrowDependencies(to: [], at: .now)) }
      let started = try await store.transition(id, .start(at: .now))
      _ = try await cleared.value
      #expect(started.status == .running && store.statistics.writes.commits == before + 1)
    }
  }
}

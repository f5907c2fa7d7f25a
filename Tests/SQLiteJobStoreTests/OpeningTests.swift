import Foundation
import JobModel
import JobStoreConformance
import JobStoreSupport
import TestKit
import Testing

@testable import SQLiteJobStore

// Opening and closing: which files are refused, with what words, and what a closed store leaves.

@Suite("Opening a SQLite store", .timeLimit(.minutes(10)))
struct OpeningTests {

  @Test("a write waits for whoever has the file locked for a moment")
  func lockedForAMoment() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let beside = try Database(path: fixture.path, busyTimeout: .seconds(10))
      let (isLocked, locked) = AsyncStream.makeStream(of: Void.self)
      async let lock: Void = fixture.loop.blocking {
        try beside.transaction {
          locked.yield()
          usleep(50_000)
        }
      }
      _ = await isLocked.first { true }
      _ = try await store.create(.queued(.sample("job")))
      try await lock
      #expect(await store.statistics.failedCommits == 0)
    }
  }

  @Test("a file that is no database is refused and not touched")
  func noDatabase() async throws {
    try await StoreFixture.with { fixture in
      let text = Data(String(repeating: "These are my notes. ", count: 500).utf8)
      try text.write(to: URL(fileURLWithPath: fixture.path))
      #expect(await fixture.refusal() == .foreignFile)
      #expect(try Data(contentsOf: URL(fileURLWithPath: fixture.path)) == text)
    }
  }

  @Test("a file that can only be read is refused")
  func readOnlyFile() async throws {
    try await StoreFixture.with { fixture in
      await fixture.close(try await fixture.open())
      // Unlike a file mode, an unknown write version binds root too (https://sqlite.org/fileformat2.html, 1.3.3).
      var file = try Data(contentsOf: URL(fileURLWithPath: fixture.path))
      file[18] = 3
      try file.write(to: URL(fileURLWithPath: fixture.path))
      #expect(await fixture.refusal() == .cannotOpen("the data directory cannot be written"))
    }
  }

  @Test("a path that cannot be is refused with the system's reason")
  func impossiblePath() async throws {
    try await StoreFixture.with { fixture in
      let refusal = await fixture.refusal(path: "\(fixture.directory)/nowhere/jobs.db")
      #expect(refusal?.description.contains("No such file or directory") == true)
      #expect(refusal?.description.contains("nowhere") == true)
    }
  }

  @Test("a store that another one has open is refused, names the process, and opens after the other closed")
  func secondOpener() async throws {
    try await StoreFixture.with { fixture in
      let first = try await fixture.open()
      _ = try await first.create(.queued(.sample("job")))
      let refusal = await fixture.refusal()
      #expect(refusal == .inUse(by: "pid \(ProcessInfo.processInfo.processIdentifier)"))
      #expect(refusal!.description.contains("in use by another node"))
      // The refusal does the first no harm.
      _ = try await first.transition(JobID(trusted: "job"), .start(at: .at(1)))
      await fixture.close(first)
      let second = try await fixture.open()
      #expect(try await second.record(JobID(trusted: "job")).status == .running)
    }
  }

  @Test("a closed store leaves its file and its lock, the log is in the file")
  func filesAfterClose() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for number in 0..<50 { _ = try await store.create(.queued(.sample("job-\(number)"))) }
      #expect(fixture.files.contains("jobs.db-wal"))
      await fixture.close(store)
      #expect(fixture.files == ["jobs.db", "jobs.db.lock"])
      // The file alone is the whole store.
      try FileManager.default.copyItem(atPath: fixture.path, toPath: "\(fixture.directory)/copy.db")
      let copy = try await fixture.open(path: "\(fixture.directory)/copy.db")
      #expect(try await copy.unfinished().count == 50)
    }
  }

  @Test("closing writes what is under way, and answers it")
  func closeWithStepsUnderWay() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let creations = (0..<200).map { number in
        Task {
          await attempt { () async throws(JobStoreError) in try await store.create(.queued(.sample("\(number)"))) }
        }
      }
      _ = try await store.create(.queued(.sample("first")))
      await fixture.close(store)
      var created = ["first"]
      for (number, creation) in creations.enumerated() {
        switch await creation.value {
        case .success: created.append("\(number)")
        case .failure(let error): #expect(error == .closed)
        }
      }
      let again = try await fixture.open()
      #expect(Set(try await again.unfinished().map(\.id.rawValue)) == Set(created))
    }
  }

  @Test("closing waits for reads that are under way or in line, and refuses all that come later")
  func closeWithReadsUnderWay() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      _ = try await store.create(.queued(.sample("job")))
      // Both reader connections are busy until the gate opens, so that the next reads are in line.
      let gate = DispatchSemaphore(value: 0)
      let busy = (0..<2).map { number in
        Task {
          await attempt { () async throws(JobStoreError) in
            try await store.connections.reading { _ in
              gate.wait()
              return number
            }
          }
        }
      }
      #expect(await eventually { await store.uses == 2 })
      let queuedOrRunning = Task {
        await attempt { () async throws(JobStoreError) in
          try await store.waiting(of: RunnerName(trusted: "runner"), limit: 9).count
        }
      }
      let unknown = Task {
        await attempt { () async throws(JobStoreError) in try await store.record(JobID(trusted: "unknown")) }
      }
      let step = Task {
        await attempt { () async throws(JobStoreError) in
          try await store.transition(JobID(trusted: "another"), .enqueue(at: .at(1)))
        }
      }
      #expect(await eventually { await store.uses == 4 })
      #expect(await eventually { await store.waitingLoads == 2 })
      let closing = Task { await fixture.close(store) }
      #expect(await eventually { await store.isClosed })
      await expect(.closed) { _ = try await store.record(JobID(trusted: "job")) }
      await expect(.closed) { _ = try await store.finished(JobID(trusted: "job")) }
      await expect(.closed) { _ = try await store.output(JobID(trusted: "job")) }
      await expect(.closed) { _ = try await store.query(JobQuery()) }
      await expect(.closed) { _ = try await store.create(.queued(.sample("other"))) }
      // The first thing that closing does to the file is to take its mark away; by then no read is under way.
      let beside = try Database(path: fixture.path)
      var marks = 0
      for _ in 0..<100 {
        marks += Int(try beside.int("SELECT count(*) FROM meta WHERE key = 'is_open'")!)
      }
      #expect(marks == 100)
      beside.close()
      for _ in busy { gate.signal() }
      await closing.value
      for (number, read) in busy.enumerated() { #expect(await read.value == .success(number)) }
      #expect(await queuedOrRunning.value == .success(1))
      #expect(await unknown.value == .failure(.notFound(JobID(trusted: "unknown"))))
      #expect(await step.value == .failure(.closed))
    }
  }

  @Test("a closed store refuses all calls, and whoever waits is told")
  func callsAfterClose() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let id = JobID(trusted: "job")
      _ = try await store.create(.queued(.sample("job")))
      let wait = Task { try await store.finished(id) }
      #expect(await eventually { await store.waits == 1 })
      await fixture.close(store)
      await expect(.closed) { _ = try await wait.value }
      await expect(.closed) { _ = try await store.create(.queued(.sample("other"))) }
      await expect(.closed) { _ = try await store.transition(id, .start(at: .at(1))) }
      await expect(.closed) { try await store.delete(id) }
      await expect(.closed) { _ = try await store.finished(id) }
      await expect(.closed) { _ = try await store.record(id) }
      await expect(.closed) { _ = try await store.unfinished() }
      await expect(.closed) { _ = try await store.query(JobQuery()) }
      await expect(.closed) { try await store.forget(RunnerName(trusted: "runner")) }
    }
  }

  @Test("each store has an identity of its own, which a restart keeps")
  func instance() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let other = try await fixture.open(path: "\(fixture.directory)/other.db")
      #expect(store.instance.count == 32)
      #expect(store.instance != other.instance)
      let instance = store.instance
      await fixture.close(store)
      #expect(try await fixture.open().instance == instance)
    }
  }

  @Test("a statement that is to precede a write runs before it, is repeated if it fails, and succeeds only once")
  func preamble() async throws {
    try await StoreFixture.with { fixture in
      let pool = try DatabasePool(path: fixture.path)
      defer { pool.close() }
      pool.precedeNextWrite(with: "INSERT INTO marks VALUES (1)")
      try pool.write { try $0.execute("CREATE TABLE marks (mark)") }
      for _ in 0..<2 { #expect(try pool.write { try $0.int("SELECT count(*) FROM marks") } == 1) }
    }
  }

  @Test("every table, column and pragma that the guarantees rest on is there")
  func durability() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let found = try store.pool.write { database in
        try [
          database.text("PRAGMA journal_mode"), database.text("PRAGMA synchronous"),
          database.text("PRAGMA foreign_keys"),
          database.text("PRAGMA integrity_check"),
        ]
      }
      #expect(found == ["wal", "2", "1", "ok"])
    }
  }
}

/// Runs SQL on a file that no store has open.
func edit(_ path: String, _ sql: String) async throws { try Database(path: path).execute(sql) }

extension SQLiteJobStore {
  fileprivate var waitingLoads: Int { records.reads.count }
}

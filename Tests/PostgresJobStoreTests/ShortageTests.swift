import EventLoop
import Foundation
import JobModel
import JobStoreConformance
import PostgresServer
import Synchronization
import TestKit
import Testing

@testable import PostgresJobStore

// A server that has no connection to spare, no room on its disk, or no time between two restarts.

@Suite("A database that is short of something", .timeLimit(.minutes(10)))
struct ShortageTests {
  private static func database(_ url: String) -> String { String(url.split(separator: "/").last!) }

  private static let sessions = """
    SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'hero-supervisor%'
    """
  /// Returns when the sessions are gone.
  private static let cut = """
    SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
    WHERE datname = current_database() AND application_name LIKE 'hero-supervisor%'
    """

  @Test(
    "with fewer connections than it wants a node works on; with one its lease goes on, and callers are told in time")
  func connections() async throws {
    let server = try PostgresServer.shared.get()
    let name = Self.database(try server.makeDatabase())
    // Of a role that is no superuser the server counts the connections.
    try server.sql(
      "CREATE ROLE \(name) LOGIN; ALTER DATABASE \(name) OWNER TO \(name); GRANT CREATE ON DATABASE \(name) TO \(name)")
    try server.sql("ALTER SCHEMA public OWNER TO \(name)", database: name)
    let url = server.url(name).replacing("//hero@", with: "//\(name)@")
    try await StoreFixture.with(url: url) { fixture in
      var options = fixture.options()
      options.lease = .seconds(6)
      let store = try await fixture.open(options)
      let losses = Losses()
      await store.observe { losses.note($0) }
      try await store.make(.sample("running"), .running)
      let wait = Task { try await store.finished(JobID(trusted: "running")) }
      #expect(await eventually { await store.waits == 1 })

      try server.sql("ALTER ROLE \(name) CONNECTION LIMIT 2")
      try server.sql(Self.cut, database: name)
      #expect(try await eventually { try server.sql(Self.sessions, database: name) == "2" })
      #expect(await eventually { await store.controlConnector.connection != nil })
      #expect(await eventually { await store.writerConnector.connection != nil })
      #expect(await store.unavailability() == nil)
      #expect(try await store.create(.queued(.sample("with two"))).isNew)
      #expect(try await store.record(JobID(trusted: "with two")).status == .queued)

      try server.sql("ALTER ROLE \(name) CONNECTION LIMIT 1")
      try server.sql(Self.cut, database: name)
      // For longer than a lease.
      let beat = "SELECT beat FROM hero_nodes"
      var created: Set<String> = ["with two"]
      for round in 0..<4 {
        let before = try server.sql(beat, database: name)
        let start = ContinuousClock.now
        let id = "with one \(round)"
        switch await attempt({ () async throws(JobStoreError) in try await store.create(.queued(.sample(id))) }) {
        case .success: created.insert(id)
        case .failure(.unavailable): #expect(start.duration(to: .now) < .seconds(30))
        case .failure(let error): Issue.record("\(error)")
        }
        #expect(try await eventually { try server.sql(beat, database: name) != before })
        #expect(try server.sql(Self.sessions, database: name) == "1")
      }
      #expect(losses.count == 0)

      try server.sql("ALTER ROLE \(name) CONNECTION LIMIT -1")
      #expect(try await eventually { try server.sql(Self.sessions, database: name) == "4" })
      #expect(await eventually { await store.unavailability() == nil })
      #expect(try await store.transition(JobID(trusted: "running"), .completed()).attempt == 1)
      #expect(try await wait.value.status == .completed)
      let queued = Set(try await store.unfinished().map(\.id.rawValue))
      #expect(queued.isSuperset(of: created))
    }
  }

  @Test(
    "a full disk refuses new jobs with the reason, keeps connections and lease, and what has ended until there is room")
  func disk() async throws {
    let directory = "\(NSTemporaryDirectory())/hero-small-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    guard geteuid() == 0, mount("tmpfs", directory, "tmpfs", 0, "size=24m,mode=0777") == 0 else {
      try Test.cancel("only root may mount a small disk")
    }
    defer { umount2(directory, Int32(MNT_DETACH)) }
    let server = try PostgresServer(settings: ["fsync = off"])
    defer { server.remove() }
    try FileManager.default.createDirectory(atPath: "\(directory)/space", withIntermediateDirectories: true)
    chmod("\(directory)/space", 0o777)
    chown("\(directory)/space", getpwnam("postgres").pointee.pw_uid, getpwnam("postgres").pointee.pw_gid)
    try server.sql("CREATE TABLESPACE small LOCATION '\(directory)/space'")
    try server.sql("CREATE DATABASE crowded TABLESPACE small")
    try await StoreFixture.with(url: server.url("crowded")) { fixture in
      var options = fixture.options()
      options.lease = .seconds(4)
      let store = try await fixture.open(options)
      let losses = Losses()
      await store.observe { losses.note($0) }
      try await store.make(.sample("running"), .running)
      let fill = open("\(directory)/fill", O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
      let bytes = [UInt8](repeating: 0, count: 65_536)
      while write(fill, bytes, bytes.count) > 0 {}
      close(fill)
      let connections = await store.statistics.connections

      // More than compression takes away.
      func payload() -> String { (0..<3000).map { _ in String(UInt64.random(in: .min ... .max), radix: 36) }.joined() }
      var acknowledged: Set<String> = []
      var reason: String?
      for number in 0..<1000 where reason == nil {
        let id = "job-\(number)"
        let job = Job.sample(id, payload: payload())
        switch await attempt({ () async throws(JobStoreError) in try await store.create(.queued(job)) }) {
        case .success: acknowledged.insert(id)
        case .failure(.unavailable(let text, _)): reason = text
        case .failure(let error): throw error
        }
      }
      #expect(reason?.contains("No space left on device") == true, "\(reason ?? "nothing was refused")")
      #expect(await store.unavailability()?.contains("No space left on device") == true)
      // The end of a job is kept, however long it takes; here longer than a lease.
      let text = payload()
      let end = Task { try await store.transition(JobID(trusted: "running"), .completed(text)) }
      for _ in 0..<4 {
        let before = try server.sql("SELECT beat FROM hero_nodes", database: "crowded")
        #expect(try await eventually { try server.sql("SELECT beat FROM hero_nodes", database: "crowded") != before })
        #expect(try server.sql(Self.sessions, database: "crowded") == "4")
        #expect(await store.unavailability() != nil)
      }
      #expect(losses.count == 0)
      #expect(await store.statistics.connections == connections)

      unlink("\(directory)/fill")
      #expect(try await end.value.result == .success(text))
      #expect(await eventually { await store.unavailability() == nil })
      #expect(try await store.create(.queued(.sample("afterwards"))).isNew)
      let queued = Set(try await store.unfinished().map(\.id.rawValue))
      #expect(queued.isSuperset(of: acknowledged))
    }
  }

  /// HERO_RESTARTS: how often; three by itself.
  @Test(
    "a server that is restarted again and again loses nothing that was acknowledged, and no attempt is counted twice")
  func restarts() async throws {
    let restarts = ProcessInfo.processInfo.environment["HERO_RESTARTS"].flatMap(Int.init) ?? 3
    let server = try PostgresServer(settings: [])
    defer { server.remove() }
    try await StoreFixture.with(url: server.url()) { fixture in
      var options = fixture.options()
      // A restart may take its time on a busy machine.
      options.lease = .seconds(600)
      let store = try await fixture.open(options)
      let losses = Losses()
      await store.observe { losses.note($0) }
      try await store.make(.sample("long"), .running)
      let wait = Task { try await store.finished(JobID(trusted: "long")) }
      let ledger = Ledger()
      try await withThrowingDiscardingTaskGroup { group in
        for client in 0..<4 {
          group.addTask {
            var number = 0
            while !ledger.isDone {
              number += 1
              let id = JobID(trusted: "job-\(client)-\(number)")
              // As a client and a runner do: what may be refused is asked for again, and what may not is waited for.
              while case .failure(let error) = await attempt({ () async throws(JobStoreError) in
                try await store.create(.queued(.sample(id.rawValue)))
              }) {
                guard case .unavailable = error else { throw error }
                try await fixture.loop.sleep(for: .milliseconds(20))
              }
              #expect(try await store.transition(id, .start(at: .at(1))).attempt == 1)
              #expect(try await store.transition(id, .completed(id.rawValue)).attempt == 1)
              ledger.add(id.rawValue)
            }
          }
        }
        group.addTask {
          defer { ledger.end() }
          for round in 0..<restarts {
            let before = ledger.ended.count
            try await PostgresServer.aside {
              if round.isMultiple(of: 2) { try server.stop() } else { try server.kill() }
              try server.start()
            }
            #expect(await eventually { ledger.ended.count > before })
            let sessions = try await PostgresServer.aside { try server.sql(Self.sessions) }
            #expect(Int(sessions)! <= 4)
          }
        }
      }
      #expect(losses.count == 0)
      _ = try await store.transition(JobID(trusted: "long"), .completed())
      #expect(try await wait.value.attempt == 1)
      let ended = ledger.ended
      let found = try server.sql("SELECT id FROM hero_jobs WHERE status = 3 AND attempt = 1 AND id LIKE 'job-%'")
      #expect(Set(found.split(separator: "\n").map(String.init)) == ended)
      #expect(ended.count >= 4)
    }
  }
}

/// Jobs whose end was acknowledged.
private final class Ledger: Sendable {
  private let state = Mutex<(ended: Set<String>, isDone: Bool)>(([], false))
  var ended: Set<String> { state.withLock { $0.ended } }
  var isDone: Bool { state.withLock { $0.isDone } }
  func add(_ id: String) { state.withLock { _ = $0.ended.insert(id) } }
  func end() { state.withLock { $0.isDone = true } }
}

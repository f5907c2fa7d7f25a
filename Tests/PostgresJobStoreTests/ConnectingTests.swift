import EventLoop
import Foundation
import JobModel
import JobStoreConformance
import Logging
import PostgresServer
import Synchronization
import TestKit
import Testing

@testable import PostgresJobStore

// Connections that a server refuses: for now, or until somebody changes something; and what is said of it.

@Suite("A database that takes no connection", .timeLimit(.minutes(10)))
struct ConnectingTests {
  @Test("because all are taken is waited for at the start, as one that is starting up")
  func allTaken() async throws {
    let server = try PostgresServer(settings: ["fsync = off", "max_connections = 8"])
    defer { server.remove() }
    try await StoreFixture.with(url: server.url()) { fixture in
      var others: [PostgresConnection] = []
      // As many as there are, less what the server's own programs may have.
      while let other = try? await PostgresConnection.open({ fixture.url }, defaults: [], on: fixture.loop) {
        others.append(other)
      }
      let taken = others
      #expect(taken.count > 4)
      let logged = LogLines()
      let options = fixture.options()
      let opening = Task { try await PostgresJobStore.open(options, loop: fixture.loop, logger: logged.logger) }
      #expect(await eventually { logged.lines.contains { $0.contains("waiting for the database") } })
      await Task(executorPreference: fixture.loop) { for other in taken { other.close() } }.value
      let opened = try await opening.value
      #expect(logged.lines.allSatisfy { !$0.contains("\n") && !$0.contains("\t") })
      await opened.close()
    }
  }

  @Test("because the password has changed is reached with the new one; that the old one fails is logged once")
  func password() async throws {
    let server = try PostgresServer(settings: ["fsync = off"])
    defer { server.remove() }
    try server.sql("CREATE ROLE changing LOGIN PASSWORD 'one'")
    try server.sql("CREATE DATABASE changed OWNER changing")
    let rules = "\(server.directory)/data/pg_hba.conf"
    let old = try String(contentsOfFile: rules, encoding: .utf8)
    try ("host all changing 127.0.0.1/32 scram-sha-256\n" + old).write(
      toFile: rules, atomically: false, encoding: .utf8)
    try server.sql("SELECT pg_reload_conf()")
    let file = Passwords("one")
    @Sendable func url(_ password: String) -> String {
      "postgresql://changing:\(password)@127.0.0.1:\(server.port)/changed"
    }
    let cut = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'changing'"
    try await StoreFixture.with(url: url("one")) { fixture in
      let logged = LogLines()
      var options = fixture.options()
      options.freshURL = { url(file.password) }
      let store = try await PostgresJobStore.open(options, loop: fixture.loop, logger: logged.logger)
      do {
        try await store.begin()
        try server.sql("ALTER ROLE changing PASSWORD 'two'")
        file.password = "two"
        try server.sql(cut)
        #expect(await eventually { await store.statistics.connections == 8 })
        #expect(try await store.create(.created(.sample("with-two"))).isNew)

        try server.sql("ALTER ROLE changing PASSWORD 'three'")
        try server.sql(cut)
        #expect(await eventually { await store.unavailability()?.contains("password authentication failed") == true })
        // Several attempts of each connection.
        let failures = "password authentication failed"
        #expect(
          try await eventually {
            try String(contentsOfFile: "\(server.directory)/log", encoding: .utf8).components(separatedBy: failures)
              .count
              > 16
          })
        #expect((1...2).contains(logged.lines.count { $0.contains(failures) }), "\(logged.lines)")
        file.password = "three"
        #expect(await eventually { await store.unavailability() == nil })
        #expect(try await store.create(.created(.sample("with-three"))).isNew)
        #expect(logged.lines.allSatisfy { !$0.contains("one@") && !$0.contains("two@") && !$0.contains("three@") })
      } catch {
        await store.close()
        throw error
      }
      await store.close()
    }
  }

  @Test("because it says nothing, as a name server that is down, keeps no thread that jobs need, and not the end")
  func silent() async throws {
    let (listener, port) = listenSilently()
    let loop = try EventLoop()
    loop.start()
    let url = "host=127.0.0.1 port=\(port) connect_timeout=0"
    // More than the pool has threads.
    let attempts = (0..<8).map { _ in
      Task(executorPreference: loop) { () async -> String in
        do throws(PostgresError) {
          try await PostgresConnection.open({ url }, defaults: [], on: loop).close()
          return ""
        } catch {
          return "\(error)"
        }
      }
    }
    let isFree = await withTaskGroup(of: Bool.self) { group in
      group.addTask { (try? await loop.blocking { true }) ?? false }
      group.addTask {
        try? await Task.sleep(for: .seconds(20))
        return false
      }
      defer { group.cancelAll() }
      let first = await group.next()!
      // What does not end by itself ends now.
      if !first { close(listener) }
      return first
    }
    #expect(isFree)
    for attempt in attempts { attempt.cancel() }
    for attempt in attempts { #expect(await attempt.value.contains("ECANCELED")) }
    await loop.stop()
    if isFree { close(listener) }
  }

  @Test("is said in one line, whatever the server says")
  func oneLine() async throws {
    #expect(PostgresError.inOneLine("a\n\tb\r\n\u{7f} c \u{1b}[31m\n\n") == "a; b; c [31m")
    try await StoreFixture.with { fixture in
      let connection = try await PostgresConnection.open({ fixture.url }, defaults: [], on: fixture.loop)
      await Task(executorPreference: fixture.loop) {
        let raise = Statement(sql: "DO $$ BEGIN RAISE EXCEPTION E'first\\n\\tsecond'; END $$")
        let answer = await connection.run([raise])
        #expect(throws: PostgresError.refused(state: "P0001", message: "first; second")) { try answer.get() }
        connection.close()
      }.value
    }
  }
}

/// The system accepts connections to this port, and nobody speaks on them.
private func listenSilently() -> (descriptor: Int32, port: UInt16) {
  let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
  var address = sockaddr_in()
  address.sin_family = sa_family_t(AF_INET)
  address.sin_addr.s_addr = in_addr_t(INADDR_LOOPBACK).bigEndian
  var size = socklen_t(MemoryLayout<sockaddr_in>.size)
  withUnsafeMutablePointer(to: &address) { address in
    address.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
      precondition(bind(descriptor, address, size) == 0 && listen(descriptor, 64) == 0, "cannot listen: \(errno)")
      getsockname(descriptor, address, &size)
    }
  }
  return (descriptor, UInt16(bigEndian: address.sin_port))
}

/// A password that somebody changes.
private final class Passwords: Sendable {
  private let present: Mutex<String>
  init(_ password: String) { present = Mutex(password) }
  var password: String {
    get { present.withLock { $0 } }
    set { present.withLock { $0 = newValue } }
  }
}

/// What a store logs.
private final class LogLines: Sendable {
  private let all = Mutex<[String]>([])
  var lines: [String] { all.withLock { $0 } }
  var logger: Logger { Logger(label: "test") { _ in Handler(lines: self) } }

  private struct Handler: LogHandler {
    let lines: LogLines
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.debug
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
      let words = (event.metadata ?? [:]).map { "\($0)=\($1)" }.joined(separator: " ")
      lines.all.withLock { $0.append("\(event.message) \(words)") }
    }
  }
}

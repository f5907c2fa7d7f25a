import Foundation
import JSONRPC
import PostgresServer
import SupervisorClient
import Testing

@testable import SQLiteJobStore

/// What nodes of earlier versions left when they were killed in the middle of their work (`Tests/OldData/make`), opened by
/// this one.
@Suite("Data of earlier versions", .serialized, .timeLimit(.minutes(10)))
struct OldDataTests {
  private static let root = #filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined() + "/OldData"
  static let versions = ((try? FileManager.default.contentsOfDirectory(atPath: root)) ?? [])
    .filter { FileManager.default.fileExists(atPath: "\(root)/\($0)/sqlite.json") }.sorted()

  @Test("there are some") func fixtures() { #expect(Self.versions.contains("d6a402e")) }

  /// They ended long ago.
  private let keep = ["HERO_RETENTION_DAYS=0"]

  // MARK: SQLite

  /// Puts the data directories in place. Each copy is a node of its own: a node ends what it finds of its former life.
  private func unpack(_ version: String, _ scene: ClusterScene) async throws {
    let directory = scene.dataDirectory("")
    let words = ["-xzf", "\(Self.root)/\(version)/sqlite.tar.gz", "--no-same-owner", "-C", directory]
    let tar = try CommandLineTool(words, program: "/usr/bin/tar")
    try tar.start()
    #expect(await tar.outcome().status == 0)
    for name in ["n1", "n2"] {
      try await edit(name, "UPDATE meta SET value = lower(hex(randomblob(16))) WHERE key = 'instance'", scene)
    }
  }

  private func edit(_ name: String, _ sql: String, _ scene: ClusterScene) async throws {
    try Database(path: "\(scene.dataDirectory(name))/jobs.db").execute(sql)
  }

  @Test("are opened by a node alone: what waited runs in order, what ended is listed as it was", arguments: versions)
  func alone(_ version: String) async throws {
    try await ClusterScene.run { scene async throws in
      try await unpack(version, scene)
      try await scene.start("n1", knowsOthers: false, environment: keep)
      try await checkEnded("\(version)/sqlite.json", at: "n1", scene)
      try await checkLine(at: "n1", by: ["n1"], scene)
      try await checkStopped(at: "n1", scene)
    }
  }

  @Test("have the epochs of their claims: a runner stays with the node that took it over last", arguments: versions)
  func epochs(_ version: String) async throws {
    try await ClusterScene.run { scene async throws in
      try await unpack(version, scene)
      try await scene.start("n2", knowsOthers: false, environment: keep)
      try await scene.start("n1", environment: keep)
      try await scene.agree(["n1", "n2"])
      #expect(try await scene.owners("n1") == ["line": "n2", "halted": "n2", "moved": "n2"])
      try await checkLine(at: "n1", by: ["n2"], scene)
      #expect(try await scene.call("n1", "job.result", ["at-heir"]) == ["success": "n2\n"])
      try await checkStopped(at: "n2", scene)
    }
  }

  @Test("of a later version are refused in one sentence", arguments: versions)
  func later(_ version: String) async throws {
    try await ClusterScene.run { scene async throws in
      try await unpack(version, scene)
      try await edit("n1", "PRAGMA user_version = 99", scene)
      try await scene.start("n1", wait: false, knowsOthers: false)
      let end = await scene.ended("n1")
      #expect(end.code != 0)
      let refusals = end.log.split(separator: "\n").filter { $0.contains("schema version 99") }
      #expect(refusals.count == 1 && refusals[0].hasSuffix("; start the newer program"), "\(end.log)")
    }
  }

  // MARK: PostgreSQL

  @Test(
    "in a database that nodes share are taken over: what waited runs in order, what ended is listed as it was",
    .enabled(if: PostgresServer.isInstalled, "PostgreSQL's server is not installed"), arguments: versions)
  func shared(_ version: String) async throws {
    let server = try await PostgresServer.aside { try PostgresServer.shared.get() }
    let url = try await PostgresServer.aside { try server.makeDatabase() }
    let database = String(url.split(separator: "/").last!)
    let dump = try String(contentsOfFile: "\(Self.root)/\(version)/postgres.sql", encoding: .utf8)
    let store = #"{"postgres": {"url": "\#(url)", "lease_seconds": 5}}"#
    try await ClusterScene.run(profile: "lan", store: store) { scene async throws in
      var dump = dump
      for name in ["n1", "n2"] {
        let old = try String(contentsOfFile: "\(Self.root)/\(version)/\(name).instance", encoding: .utf8)
        let new = UUID().uuidString.replacing("-", with: "").lowercased()
        let identity = old.trimmingCharacters(in: .newlines)
        #expect(dump.contains(identity))
        dump.replace(identity, with: new)
        try FileManager.default.createDirectory(
          atPath: scene.dataDirectory(name), withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
        _ = scene.write("\(new)\n", to: "\(name)/instance")
      }
      // By name.
      let epochs = "SELECT epoch FROM hero_runners ORDER BY name"
      let before = try await PostgresServer.aside { [dump] in
        try server.sql(dump, database: database)
        return try server.sql(epochs, database: database).split(separator: "\n").compactMap { Int($0) }
      }
      #expect(before.count == 3)
      try await scene.start("n1", environment: keep)
      try await scene.start("n2", environment: keep)
      try await checkEnded("\(version)/postgres.json", at: "n2", scene)
      try await checkLine(at: "n2", by: ["n1", "n2"], scene)
      try await checkStopped(at: "n2", scene)
      // Each is claimed anew, above what the old nodes had.
      let after = try await PostgresServer.aside {
        try server.sql(epochs, database: database).split(separator: "\n").compactMap { Int($0) }
      }
      #expect(after.count == 3 && zip(before, after).allSatisfy { $0 < $1 }, "\(before), then \(after)")

      _ = try await PostgresServer.aside {
        try server.sql("UPDATE hero_schema SET version = 99, oldest_writer = 99", database: database)
      }
      try await scene.start("n3", wait: false)
      let end = await scene.ended("n3")
      let refusals = end.log.split(separator: "\n").filter { $0.contains("schema version 99") }
      #expect(end.code == 1 && refusals.count == 1 && refusals[0].hasSuffix("; start the newer program"), "\(end.log)")
    }
  }

  // MARK: What must hold of both

  /// Every field that the old version wrote of a job that had ended is the same.
  private func checkEnded(_ file: String, at name: String, _ scene: ClusterScene) async throws {
    let old = try JSON.parse(Array(try Data(contentsOf: URL(filePath: "\(Self.root)/\(file)"))))
    let page = try await scene.call(name, "jobs.query", ["params": ["limit": 100, "view": "full"]])
    let lists = ["jobs.list": try await scene.call(name, "jobs.list"), "jobs.query": page["jobs"] ?? .null]
    for (method, jobs) in lists {
      let expected = old[method]?.arrayValue ?? []
      #expect(expected.count == 5)
      for job in expected {
        let found = jobs.arrayValue?.first { $0["id"] == job["id"] }
        for (field, value) in job.objectValue?.members ?? [] {
          #expect(found?[field] == value, "\(method): \(field) of \(job.text): \(found?.text ?? "-")")
        }
      }
    }
  }

  /// What ran runs once more, and then what waited in the order of its starts.
  private func checkLine(at name: String, by nodes: [String], _ scene: ClusterScene) async throws {
    let ids = ["running"] + [0, 2, 1, 4, 3].map { "queued-\($0)" }
    for id in ids {
      let result = try await scene.call(name, "job.result", [.string(id)])["success"]?.stringValue
      #expect(nodes.map { "\($0)\n" }.contains(result), "\(id)")
    }
    let page = try await scene.call(name, "jobs.query", ["params": ["runner": "line", "view": "full", "limit": 100]])
    let jobs = Dictionary(
      uniqueKeysWithValues: (page["jobs"]?.arrayValue ?? []).map { ($0["id"]?.stringValue ?? "", $0) })
    #expect(ids.map { jobs[$0]?["attempt"] } == [2, 1, 1, 1, 1, 1])
    for (before, after) in zip(ids, ids.dropFirst()) {
      let (end, start) = (jobs[before]?["completed_at"]?.stringValue, jobs[after]?["started_at"]?.stringValue)
      #expect(end != nil && start != nil && end! <= start!, "\(after) starts when \(before) has ended")
    }
    #expect(jobs["created"]?["status"] == "created")
    try await scene.start("created", at: name)
    #expect(try await scene.call(name, "job.result", ["created"]) == ["success": "created\n"])
  }

  /// It runs nothing until it is started.
  private func checkStopped(at name: String, _ scene: ClusterScene) async throws {
    #expect(try await scene.call(name, "get_runner_status", ["halted"])["state"] == "stopped")
    #expect(try await scene.call(name, "job.status", ["on-halted"])["status"] == "queued")
    _ = try await scene.call(name, "start_runner", ["halted"])
    #expect(try await scene.call(name, "job.result", ["on-halted"]) == ["success": "on-halted\n"])
  }
}

import Foundation
import PostgresServer
import Supervisor
import Testing

@testable import StoreTransfer

@Suite(.timeLimit(.minutes(5)))
struct ExportInputTests {
  @Test func `an export imports as editors and file transfers leave it`() async throws {
    let origin = MovedStore()
    try await origin.fill()
    let text = try await origin.run("export").output
    let variants: [String] = [
      "\u{FEFF}\(text)", "\n\(text)\n", String(text.dropLast()), text.replacingOccurrences(of: "\n", with: "\r\n"),
      text.replacingOccurrences(of: "\n", with: " \n\n"),
    ]
    for variant in variants {
      let target = MovedStore()
      let outcome = try await target.run("import", "-", input: variant)
      #expect(outcome.status == 0, "\(outcome)")
      #expect(try await target.contents() == origin.contents())
    }
    let file = "\(origin.directory.path)/wide.jsonl"
    try text.write(toFile: file, atomically: false, encoding: .utf16)
    #expect(try await MovedStore().run("import", file).error.contains("line 1 is UTF-16"))
  }

  @Test func `an older format is imported, and a newer one rejected`() async throws {
    for version in 1...ExportHeader.version + 1 {
      let seal = ExportSeal()
      var bytes: [UInt8] = []
      let header = ExportHeader(createdAt: .now, store: StoreIdentity(kind: .postgres), version: version)
      seal.append(ExportLine.header(header).json, to: &bytes)
      seal.append(ExportLine.end(ExportCheckpoint(checksum: seal.text)).json, to: &bytes)
      let outcome = try await MovedStore().run("import", "-", input: String(decoding: bytes, as: UTF8.self))
      let isKnown = version <= ExportHeader.version
      #expect((outcome.status == 0) == isKnown, "\(outcome)")
      #expect(isKnown || outcome.error.contains("has format version \(version)"))
    }
  }

  @Test func `an export neither creates nor migrates tables`() async throws {
    let server = try await PostgresServer.aside { try PostgresServer.shared.get() }
    let url = try server.makeDatabase()
    let (store, name) = (MovedStore(database: url), String(url.split(separator: "/").last!))
    let empty = try await store.run("export")
    #expect(empty.status == 1 && empty.error.contains("no Hero Supervisor tables"), "\(empty)")
    #expect(try server.sql("SELECT to_regclass('hero_schema')", database: name) == "")
    try await store.fill()
    try server.sql("UPDATE hero_schema SET version = 16", database: name)
    let old = try await store.run("export")
    #expect(old.status == 1 && old.error.contains("use the older hero-supervisor binary"), "\(old)")
    #expect(try server.sql("SELECT version FROM hero_schema", database: name) == "16")
  }
}

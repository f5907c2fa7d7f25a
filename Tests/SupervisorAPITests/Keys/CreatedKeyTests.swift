import Gossip
import Supervisor
import TestKit
import Testing

@testable import SupervisorAPI

struct CreatedKeyTests {
  private static let sample = CreatedKey(
    hash: CreatedKey.hash(of: "abc"), scopes: [.user, .read], runners: [RunnerName(trusted: "r")],
    createdAt: Timestamp(milliseconds: 0x0102), expiresAt: Timestamp(milliseconds: 0x0304))

  @Test("the body of a key's record is these bytes")
  func goldenBytes() throws {
    // SHA-256 of "abc" (FIPS 180-2, appendix B.1).
    let hash: [UInt8] = [
      0xBA, 0x78, 0x16, 0xBF, 0x8F, 0x01, 0xCF, 0xEA, 0x41, 0x41, 0x40, 0xDE, 0x5D, 0xAE, 0x22, 0x23, 0xB0, 0x03,
      0x61, 0xA3, 0x96, 0x17, 0x7A, 0x9C, 0xB4, 0x10, 0xFF, 0x61, 0xF2, 0x00, 0x15, 0xAD,
    ]
    let bytes = [1] + hash + [10, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 3, 4, 1, 1, 0x72]
    #expect(Self.sample.body == bytes)
    #expect(CreatedKey(body: bytes) == Self.sample)
    for count in bytes.indices { #expect(CreatedKey(body: Array(bytes[..<count])) == nil) }
    #expect(CreatedKey(body: bytes + [0]) == nil)
    var generator = TestSeed.generator()
    for _ in 0..<10_000 {
      var changed = bytes
      changed[Int.random(in: changed.indices, using: &generator)] = UInt8.random(in: 0...255, using: &generator)
      if let key = CreatedKey(body: changed) { #expect(key.body == changed) }
    }
  }

  @Test("a trigger-only key is no key in any earlier format")
  func triggerOnly() {
    var key = CreatedKey(hash: Self.sample.hash, scopes: [], runners: [], createdAt: .now, expiresAt: nil)
    key.templates = [TemplateName(trusted: "t")]
    for caller in [nil, CallerName(trusted: "ci")] {
      key.caller = caller
      var body = key.body
      #expect(body[0] == 3 && CreatedKey(body: body) == key)
      for format: UInt8 in [1, 2] {
        body[0] = format
        #expect(CreatedKey(body: body) == nil)
      }
    }
  }

  @Test("the largest limit fits into a record")
  func largestLimit() {
    let names = (0..<255).map { RunnerName(trusted: "\($0)") }
    let capacity = CreatedKey.maximumRunnerBytes
    #expect(names.reduce(0) { $0 + 1 + $1.rawValue.utf8.count } <= capacity)
    let long = (0..<7).map { RunnerName(trusted: "\($0)" + String(repeating: "x", count: 127)) }
    for names in [names, long] {
      let key = CreatedKey(hash: Self.sample.hash, scopes: [.user], runners: names, createdAt: .now, expiresAt: nil)
      #expect(key.body.count <= Record.maximumBodyBytes && CreatedKey(body: key.body)?.runners == names)
    }
  }

  @Test("a revoked key is never forgotten before it would have expired, and without an expiry never")
  func forgetting() {
    func record(_ expires: Timestamp?, isRemoved: Bool = true) -> Record {
      let key = CreatedKey(hash: Self.sample.hash, scopes: [.user], runners: nil, createdAt: .now, expiresAt: expires)
      return Record(
        kind: CreatedKey.kind, name: "k", version: 1, author: MemberName("a"), isRemoved: isRemoved, body: key.body)
    }
    let year: UInt64 = 365 * 24 * 3_600_000
    for (expires, date, isKept) in [
      (nil, 500 * year, true), (Timestamp(milliseconds: Int64(year)), year + 1, true),
      (Timestamp(milliseconds: Int64(year)), year + 8 * 24 * 3_600_000, false),
    ] as [(Timestamp?, UInt64, Bool)] {
      var map = RecordMap(rules: SupervisorAPI.recordRules)
      _ = map.merge(record(expires), date: 0)
      map.reap(date: date)
      #expect(map.all.isEmpty == !isKept)
    }
    // What is no key of this version is kept: it may be one of the next.
    var map = RecordMap(rules: SupervisorAPI.recordRules)
    _ = map.merge(
      Record(kind: CreatedKey.kind, name: "k", version: 1, author: MemberName("a"), body: [99]), date: 0)
    map.reap(date: 500 * year)
    #expect(map.all.count == 1)
    let directory = KeyDirectory()
    directory.learn(map.all[0])
    #expect(directory.hasEverHadKeys)
  }
}

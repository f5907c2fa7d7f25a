import ExactText
import Gossip
import Supervisor
import Testing

@testable import SupervisorAPI

struct KeyDirectoryTests {
  @Test("a directory of keys holds no more than the records that are kept, and knows that there were some")
  func directory() {
    let keys = KeyDirectory()
    #expect(!keys.hasEverHadKeys)
    for number in 0..<100 {
      let key = CreatedKey(
        hash: CreatedKey.hash(of: "\(number)"), scopes: [.read], runners: nil, createdAt: .now, expiresAt: .now)
      let record = Record(
        kind: CreatedKey.kind, name: ExactText("k\(number)"), version: 1, author: MemberName("n1"), body: key.body)
      keys.learn(record)
      #expect(keys.find("\(number)") != nil)
      keys.forget(record)
      #expect(keys.find("\(number)") == nil && keys.counts == (0, 0, 0))
    }
    #expect(keys.hasEverHadKeys)
  }

  @Test func `a key expires at its instant, and a new key of the same name replaces it`() {
    let (keys, name, end) = (KeyDirectory(), KeyName(trusted: "k"), Timestamp(milliseconds: 100))
    for secret in ["old", "new"] {
      let key = CreatedKey(
        hash: CreatedKey.hash(of: secret), scopes: [.read], runners: nil, createdAt: end, expiresAt: end)
      keys.learn(Record(kind: CreatedKey.kind, name: "k", version: 1, author: MemberName("n1"), body: key.body))
      #expect(keys.find(secret, at: Timestamp(milliseconds: 99)) == .valid(name, key))
      #expect(keys.find(secret, at: end) == .expired(name))
    }
    #expect(keys.find("old") == nil)
  }
}

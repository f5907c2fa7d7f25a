import ExactText
import Testing

@testable import Catalog
@testable import SupervisorAPI

@Suite("Stored secrets")
struct StoredSecretTests {
  @Test("the stored format stays readable, but only with its key and under its own runner and name")
  func format() throws {
    // Made with Python's `cryptography`. A new format for datagrams must not make stored secrets unreadable.
    let sealed = try #require(
      [UInt8](hexadecimal: "69000102030405060708090a0b3226c7fa6f1d31476c696507a0d5ae091813ac95a3c84c"))
    func value(_ header: String, keys: [UInt8]) -> String? {
      StoredSecret(body: Array(header.utf8) + sealed)?.value(keys: keys.map { [UInt8](repeating: $0, count: 32) })
    }
    #expect(value("r\0password\0", keys: [8, 7]) == "hunter2")
    #expect(value("r\0password\0", keys: [8]) == nil)
    #expect(value("other\0password\0", keys: [7]) == nil)
    #expect(value("r\0other\0", keys: [7]) == nil)
  }
}

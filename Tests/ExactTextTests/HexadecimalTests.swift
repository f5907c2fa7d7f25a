import ExactText
import Testing

struct HexadecimalTests {
  @Test func `matches the test vector of RFC 4648, and keeps leading zeros`() {
    #expect("foobar".utf8.hexadecimal == "666f6f626172")
    #expect([UInt8](hexadecimal: "666F6f626172") == Array("foobar".utf8))
    #expect([0, 15, 255].hexadecimal == "000fff")
  }

  @Test(arguments: ["0", "0g", "+1", "-0", " 1", "１２"]) func `refuses what is not pairs of digits`(text: String) {
    #expect([UInt8](hexadecimal: text) == nil)
  }
}

import ExactText
import Testing

struct TextBytesTests {
  @Test(arguments: [0, 7, -7, 10, -10, 1_798_332_106_324, Int64.max, Int64.min])
  func `a number is appended as the standard library spells it`(number: Int64) {
    var bytes = Array("n=".utf8)
    bytes.append(decimal: number)
    #expect(bytes == Array("n=\(number)".utf8))
  }

  @Test(arguments: ["", "short", "e\u{301}\0", "longer than the fifteen bytes of a small string"])
  func `every byte of a text is appended and tested`(text: String) {
    var bytes: [UInt8] = [1]
    bytes.append(utf8: text)
    #expect(bytes == [1] + text.utf8)
    #expect(text.allBytesSatisfy { $0 != 0xFF })
    #expect(!(text + "\n").allBytesSatisfy { $0 != UInt8(ascii: "\n") })
  }
}

import Testing

@testable import HTTPServer

struct FrameCodecTests {
  @Test("frames of the server have no mask and the shortest length")
  func serverFrames() {
    let codec = FrameCodec()
    #expect(codec.frame(.text, Array("Hello".utf8)) == [0x81, 5] + "Hello".utf8)
    #expect(codec.frame(.text, [65], isFinal: false) == [0x01, 1, 65])
    #expect(codec.frame(.continuation, []) == [0x80, 0])
    #expect(codec.frame(.binary, [UInt8](repeating: 1, count: 126)).prefix(4) == [0x82, 126, 0, 126])
    #expect(
      codec.frame(.binary, [UInt8](repeating: 1, count: 65536)).prefix(10) == [0x82, 127, 0, 0, 0, 0, 0, 1, 0, 0])
  }
}

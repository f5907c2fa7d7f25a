import Testing

@testable import HTTPServer

/// Frames to messages, without a socket.
@Suite("WebSocket frames")
struct MessageAssemblerTests {
  /// What comes of frames whose bytes arrive in pieces of one size.
  private func events(
    _ frames: [ClientFrame], limit: Int = 1000, piece: Int = .max
  ) -> Result<[MessageAssembler.Event], WebSocketFailure> {
    let codec = FrameCodec()
    var assembler = MessageAssembler(limit: limit)
    var events: [MessageAssembler.Event] = []
    var rest = frames.flatMap(\.bytes)[...]
    do throws(WebSocketFailure) {
      while !rest.isEmpty {
        let bytes = Array(rest.prefix(piece))
        rest = rest.dropFirst(bytes.count)
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: bytes.count, alignment: 1)
        defer { copy.deallocate() }
        copy.copyBytes(from: bytes)
        try codec.read(UnsafeRawBufferPointer(copy)) { part throws(WebSocketFailure) in
          if let event = try assembler.take(part) { events.append(event) }
          return true
        }
      }
      return .success(events)
    } catch {
      return .failure(error)
    }
  }

  private func code(_ frames: [ClientFrame], limit: Int = 1000, piece: Int = .max) -> WebSocketCloseCode? {
    if case .failure(let failure) = events(frames, limit: limit, piece: piece) { failure.code } else { nil }
  }

  @Test(
    "fragments make one message, with control frames between them, however they arrive", arguments: [1, 2, 7, 1000])
  func fragments(piece: Int) throws {
    let frames = [
      ClientFrame.text("Hellö", isFinal: false), ClientFrame(opcode: 9, payload: [1, 2]),
      ClientFrame(opcode: 0, payload: [], isFinal: false), ClientFrame(opcode: 10),
      ClientFrame(opcode: 0, payload: Array(" wörld".utf8)), ClientFrame(opcode: 2, payload: [0xFF]), .close(1000),
    ]
    #expect(
      events(frames, piece: piece)
        == .success([
          .ping([1, 2]), .pong, .message(Array("Hellö wörld".utf8), isText: true), .message([0xFF], isText: false),
          .close(.normalClosure),
        ]))
  }

  @Test("messages of all forms of length are whole", arguments: [0, 125, 126, 65535, 65536, 200_000])
  func lengths(count: Int) {
    let payload = (0..<count).map { UInt8(truncatingIfNeeded: $0) }
    #expect(
      events([ClientFrame(opcode: 2, payload: payload)], limit: 200_000) == .success([.message(payload, isText: false)])
    )
  }

  @Test("what no client may send is a protocol error")
  func protocolErrors() {
    let wrong: [[ClientFrame]] = [
      [ClientFrame(opcode: 1, payload: [65], isMasked: false)],
      [ClientFrame(opcode: 1, reserved: 4)], [ClientFrame(opcode: 1, reserved: 1)],
      [ClientFrame(opcode: 9, reserved: 2)],
      [ClientFrame(opcode: 3)], [ClientFrame(opcode: 7)], [ClientFrame(opcode: 11)], [ClientFrame(opcode: 15)],
      [ClientFrame(opcode: 0)], [.text("a", isFinal: false), .text("b")],
      [ClientFrame(opcode: 9, isFinal: false)], [ClientFrame(opcode: 9, payload: [UInt8](repeating: 0, count: 126))],
      [ClientFrame(opcode: 1, payload: [65], lengthBytes: 2)], [ClientFrame(opcode: 1, payload: [65], lengthBytes: 8)],
      [ClientFrame(opcode: 8, payload: [3])],
    ]
    for frames in wrong { #expect(code(frames) == .protocolError, "\(frames)") }
    for number in [0, 999, 1004, 1005, 1006, 1015, 1016, 2999, 5000] as [UInt16] {
      #expect(code([.close(number)]) == .protocolError, "\(number)")
    }
    for number in [1000, 1001, 1003, 1007, 1011, 1014, 3000, 4999] as [UInt16] {
      #expect(code([.close(number)]) == nil)
    }
  }

  @Test("a message of the largest size is taken, and one more byte is too many, in one frame or in several")
  func tooBig() {
    let largest = ClientFrame(opcode: 2, payload: [UInt8](repeating: 0, count: 1000))
    #expect(code([largest]) == nil)
    #expect(code([ClientFrame(opcode: 2, payload: largest.payload + [0])]) == .messageTooBig)
    let begun = ClientFrame(opcode: 2, payload: largest.payload, isFinal: false)
    #expect(code([begun, ClientFrame(opcode: 0, payload: [0])]) == .messageTooBig)
  }

  private static let characters: [[UInt8]] = [
    [0x41], [0xC2, 0x80], [0xDF, 0xBF], [0xE0, 0xA0, 0x80], [0xED, 0x9F, 0xBF], [0xEE, 0x80, 0x80], [0xEF, 0xBF, 0xBF],
    [0xF0, 0x90, 0x80, 0x80], [0xF4, 0x8F, 0xBF, 0xBF],
  ]

  @Test("texts are UTF-8, wherever their frames and reads are cut")
  func texts() {
    for character in Self.characters {
      let text = [0x61] + character + [0x7A]
      for cut in 0...text.count {
        let frames = [
          ClientFrame(opcode: 1, payload: Array(text[..<cut]), isFinal: false),
          ClientFrame(opcode: 0, payload: Array(text[cut...])),
        ]
        for piece in [1, .max] {
          #expect(events(frames, piece: piece) == .success([.message(text, isText: true)]), "\(text) cut at \(cut)")
        }
      }
      for missing in 1..<max(character.count, 1) {
        #expect(code([ClientFrame(opcode: 1, payload: character.dropLast(missing))]) == .invalidPayload)
      }
    }
  }

  @Test("what is not UTF-8 is refused before the message ends, and so is a reason of a close frame")
  func invalidTexts() {
    let invalid: [[UInt8]] = [
      [0x80], [0xC0, 0x80], [0xC1, 0xBF], [0xE0, 0x80], [0xE0, 0x9F, 0xBF], [0xED, 0xA0], [0xED, 0xA0, 0x80],
      [0xF0, 0x80],
      [0xF4, 0x90], [0xF4, 0x90, 0x80], [0xF5], [0xFF], [0xC3, 0x28], [0xE2, 0x28, 0xA1],
    ]
    for bytes in invalid {
      let begun = ClientFrame(opcode: 1, payload: [0x61] + bytes, isFinal: false)
      #expect(code([begun]) == .invalidPayload, "\(bytes)")
      #expect(code([begun], piece: 1) == .invalidPayload, "\(bytes)")
      #expect(code([ClientFrame(opcode: 2, payload: bytes)]) == nil)
      #expect(code([ClientFrame(opcode: 8, payload: [0x03, 0xE8] + bytes)]) == .invalidPayload)
    }
  }
}

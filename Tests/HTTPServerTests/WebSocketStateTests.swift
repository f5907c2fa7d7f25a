import Testing

@testable import HTTPServer

struct WebSocketStateTests {
  @Test func `sending outlasts receiving until the close frame is written`() {
    let states: [WebSocketState] = [.open, .finishing(closePayload: []), .closing, .closed]
    #expect(states.map(\.canReceive) == [true, false, false, false])
    #expect(states.map(\.canSend) == [true, true, false, false])
  }
}

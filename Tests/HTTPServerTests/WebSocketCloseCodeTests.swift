import Testing

@testable import HTTPServer

struct WebSocketCloseCodeTests {
  @Test func `a payload starts with the big-endian code and fits a control frame`() {
    #expect(WebSocketCloseCode.goingAway.payload(reason: "a") == [3, 233, 97])
    #expect(WebSocketCloseCode.goingAway.payload(reason: String(repeating: "a", count: 200)).count <= 125)
  }

  @Test func `reserved and unregistered codes are not allowed in a frame`() {
    let codes: [UInt16] = [999, 1000, 1004, 1006, 1007, 1015, 2999, 3000, 4999, 5000]
    let allowed = codes.filter { WebSocketCloseCode(rawValue: $0).isAllowedInFrame }
    #expect(allowed == [1000, 1007, 3000, 4999])
  }
}

import Testing

@testable import HTTPServer

struct ResponseHeadTests {
  private func text(_ response: HTTPResponse, isHTTP10: Bool = false) -> String {
    var bytes: [UInt8] = []
    bytes.append(headOf: response, ResponseFraming(closes: false, isHTTP10: isHTTP10))
    return String(decoding: bytes, as: UTF8.self)
  }

  @Test("the head states the length, except in a 204, and tells HTTP/1.0 to keep the connection")
  func framing() {
    #expect(text(.text("0123456789"), isHTTP10: true).hasSuffix("keep-alive\r\nContent-Length: 10\r\n\r\n"))
    #expect(!text(.empty(204)).contains("Content-Length"))
  }

  @Test("a value cannot inject a field")
  func injection() {
    #expect(text(HTTPResponse(status: 200, headers: [("A", "b\r\nC: d")])).hasPrefix("HTTP/1.1 200 OK\r\nA: b  C: d"))
  }
}

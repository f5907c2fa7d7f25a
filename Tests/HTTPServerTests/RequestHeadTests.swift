import Testing

@testable import HTTPServer

struct RequestHeadTests {
  @Test("the fields that the server acts on are found in any case and trimmed")
  func fields() throws {
    let head = try makeHead("HOST: a", "content-LENGTH:  12 ", "Origin: http://b", "X-Real-IP: ::1", "Via: c")
    #expect(head.framing == .length(12))
    #expect([head.origin, head.proxyField] == ["http://b", "X-Real-IP"])
  }

  @Test(
    "an ambiguous line is rejected", arguments: ["Host: b", " folded", "A : b", "A: b\nC: d", "Content-Length: +1"])
  func ambiguous(_ line: String) { #expect(refusedStatus { try makeHead("Host: a", line) } == 400) }
}

import Testing

@testable import HTTPServer

struct HTTPResponseTests {
  @Test func `only an unmodified successful JSON response uses the precomputed head`() {
    var tagged = HTTPResponse.json([])
    tagged.entityTag = "\"1\""
    let responses: [HTTPResponse] = [.json([]), .json([], status: 400), .text(""), tagged]
    #expect(responses.map(\.isPlainJSON) == [true, false, false, false])
  }
}

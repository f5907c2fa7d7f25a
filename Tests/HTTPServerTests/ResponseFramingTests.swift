import Testing

@testable import HTTPServer

struct ResponseFramingTests {
  @Test(arguments: [(200, true), (204, false), (304, false), (404, true)])
  func `a body is sent unless the status or the request forbids it`(status: Int, hasBody: Bool) {
    let response = HTTPResponse(status: status)
    #expect(ResponseFraming(closes: false).sendsBody(of: response) == hasBody)
    #expect(!ResponseFraming(closes: false, omitsBody: true).sendsBody(of: response))
  }
}

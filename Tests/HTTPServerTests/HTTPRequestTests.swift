import EventLoop
import Testing

@testable import HTTPServer

struct HTTPRequestTests {
  @Test(
    "the path is the target without its authority and query",
    arguments: [
      ("/", "/"), ("/a?b=c?d", "/a"), ("/a?", "/a"), ("http://n:1/a?b", "/a"), ("*", "*"), ("/http://x", "/http://x"),
    ])
  func target(target: String, path: String) throws {
    let request = HTTPRequest(
      method: .get, target: target, peer: .address(try SocketAddress(host: "127.0.0.1", port: 1)))
    #expect(request.path == path)
  }
}

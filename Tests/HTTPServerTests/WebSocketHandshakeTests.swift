import Foundation
import Testing

@testable import HTTPServer

@Suite("A WebSocket upgrade", .timeLimit(.minutes(5)))
struct WebSocketHandshakeTests {
  @Test("is opened by the handshake of RFC 6455, behind other requests and before what is not its path")
  func handshake() async throws {
    try await ServerFixture.run(.echoing()) { fixture in
      let client = try fixture.client()
      // What comes behind the request belongs to the WebSocket, though no client should send it yet.
      await client.send(
        Array(("GET /a HTTP/1.1\r\nHost: localhost\r\n\r\n" + RawClient.upgrade()).utf8)
          + ClientFrame.text("early").bytes)
      #expect(try await client.answer().text == "get /a ")
      let answer = try await client.answer(isHead: true)
      #expect(answer.status == 101)
      #expect(answer.headers["sec-websocket-accept"] == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=")
      #expect(answer.headers["upgrade"] == "websocket" && answer.headers["connection"] == "Upgrade")
      #expect(answer.headers["sec-websocket-protocol"] == nil && answer.headers["content-length"] == nil)
      #expect(try await client.frame().text == "early")
      #expect(await fixture.server.statistics.webSockets == 1)
      #expect(await fixture.server.statistics.open == 1)
      #expect(try await fixture.ask(RawClient.upgrade("/other")).text == "get /other ")
    }
  }

  @Test("is refused with a reason, and HTTP goes on")
  func refusals() async throws {
    var configuration = HTTPServerConfiguration.echoing()
    configuration.corsOrigins = ["https://ops.example"]
    try await ServerFixture.run(configuration) { fixture in
      let client = try fixture.client()
      func answer(_ text: String, _ new: String, _ fields: [String] = []) async throws -> RawClient.Answer {
        let request = RawClient.upgrade(fields: fields)
        #expect(request.contains(text))
        await client.send(request.replacingOccurrences(of: text, with: new))
        return try await client.answer()
      }
      let version = try await answer("Version: 13", "Version: 8")
      #expect(version.status == 426)
      #expect(version.headers["sec-websocket-version"] == "13" && version.headers["upgrade"] == "websocket")
      #expect(try await answer("GET", "POST").status == 400)
      #expect(try await answer("Key: dGhl", "Key: dGh").status == 400)
      #expect(try await answer("Sec-WebSocket-Key", "X-Key").status == 400)
      for origin in ["https://evil.example", "null", "http://localhost:99", "https://localhost.evil.example"] {
        #expect(try await answer("GET", "GET", ["Origin: \(origin)"]).status == 403, "\(origin)")
      }
      // Another protocol is none of ours: the request is served as it is.
      #expect(try await answer("Upgrade: websocket", "Upgrade: h2c").status == 200)
      #expect(await fixture.server.statistics.refused == [426: 1, 400: 3, 403: 4])
      #expect(try await fixture.ask(RawClient.upgrade().replacingOccurrences(of: "1.1", with: "1.0")).status == 400)

      for origin in ["https://ops.example", "http://localhost"] {
        let client = try fixture.client()
        await client.send(RawClient.upgrade(fields: ["Origin: \(origin)"]))
        #expect(try await client.answer(isHead: true).status == 101, "\(origin)")
      }
    }
  }

  @Test("may be opened by pages of other hosts where the layer above says so")
  func otherHosts() async throws {
    var configuration = HTTPServerConfiguration()
    configuration.webSockets = { request in
      WebSocketAdmission(hosts: request.path == "/ours" ? ["n2.example:8082"] : []) { await $0.echo() }
    }
    try await ServerFixture.run(configuration) { fixture in
      for (path, origin, status) in [
        ("/ours", "http://n2.example:8082", 101), ("/ours", "http://n2.example", 403),
        ("/ours", "https://n3.example:8082", 403), ("/others", "http://n2.example:8082", 403),
      ] {
        let client = try fixture.client()
        await client.send(RawClient.upgrade(path, fields: ["Origin: \(origin)"]))
        #expect(try await client.answer(isHead: status == 101).status == status, "\(path) \(origin)")
      }
    }
  }
}

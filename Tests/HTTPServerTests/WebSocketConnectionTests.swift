import EventLoop
import Foundation
import Glibc
import Synchronization
import TLS
import TLSFixtures
import TestKit
import Testing

@testable import HTTPServer

@Suite("A WebSocket", .timeLimit(.minutes(5)))
struct WebSocketConnectionTests {
  @Test("is refused if frames behind the request do not fit the budget, instead of losing them")
  func earlyFramesOverBudget() async throws {
    var configuration = HTTPServerConfiguration.echoing()
    (configuration.maxBufferedBytes, configuration.maxUnauthenticatedBytes) = (5000, 5000)
    try await ServerFixture.run(configuration) { fixture in
      let client = try fixture.client()
      await client.send(Array(RawClient.upgrade().utf8) + ClientFrame.text(String(repeating: "x", count: 8000)).bytes)
      #expect(try await client.answer(isHead: true).status == 503)
    }
  }

  @Test("answers pings between fragments, and closes with the client's code")
  func pingAndClose() async throws {
    try await ServerFixture.run(.echoing()) { fixture in
      let client = try fixture.client()
      try await client.open()
      await client.send(.text("one, ", isFinal: false))
      await client.send(ClientFrame(opcode: 9, payload: [7, 8]))
      #expect(try await client.frame() == .init(opcode: 10, payload: [7, 8]))
      await client.send(ClientFrame(opcode: 0, payload: Array("two".utf8)))
      #expect(try await client.frame().text == "one, two")
      await client.send(.close(3001))
      #expect(try await client.frame().closeCode == 3001)
      // The client waits for the server to close (RFC 6455, section 7.1.1).
      #expect(try await client.isAtEnd())
      client.close()
      #expect(await eventually { await fixture.server.statistics.open == 0 })
    }
  }

  @Test("messages before a close frame are answered, unless they take long")
  func closeBehindMessages() async throws {
    var configuration = HTTPServerConfiguration.echoing { connection in
      await withDiscardingTaskGroup { group in
        while let message = await connection.next() {
          group.addTask {
            if message.bytes.count > 4 { await Gate().wait() }
            await connection.send(message.bytes)
            await connection.finish(message)
          }
        }
        group.cancelAll()
      }
    }
    configuration.halfCloseGrace = .milliseconds(300)
    try await ServerFixture.run(configuration) { fixture in
      for texts in [["a"], ["a", "b", "too long", "c"]] {
        let client = try fixture.client()
        try await client.open()
        await client.send(texts.flatMap { ClientFrame.text($0).bytes } + ClientFrame.close(1000).bytes)
        for text in texts where text.count == 1 { #expect(try await client.frame().text == text) }
        #expect(try await client.frame().closeCode == 1000)
      }
      #expect(await eventually { await fixture.server.statistics.abandoned == 1 })
    }
  }

  @Test("fails with the code that says why")
  func failures() async throws {
    var configuration = HTTPServerConfiguration.echoing()
    configuration.maxRequestBytes = 70_000
    try await ServerFixture.run(configuration) { fixture in
      let wrong: [(ClientFrame, UInt16)] = [
        (ClientFrame(opcode: 1, payload: [0xFF]), 1007), (ClientFrame(opcode: 1, payload: [65], isMasked: false), 1002),
        (ClientFrame(opcode: 2, payload: [UInt8](repeating: 0, count: 70_001)), 1009),
      ]
      for (frame, code) in wrong {
        let client = try fixture.client()
        try await client.open()
        await client.send(frame)
        let close = try await client.frame()
        #expect(close.opcode == 8 && close.closeCode == code && close.payload.count > 2)
        #expect(try await client.isAtEnd())
      }
      #expect(await eventually { await fixture.server.statistics.requestBudget.authenticated == 0 })
    }
  }

  @Test("a server that stops lets the message in hand be answered, then says 1001")
  func shutdown() async throws {
    let gate = Gate()
    let configuration = HTTPServerConfiguration.echoing { connection in
      while let message = await connection.next() {
        await gate.wait()
        await connection.send(message.bytes)
        await connection.finish(message)
      }
    }
    try await ServerFixture.run(configuration) { fixture in
      let (idle, busy) = (try fixture.client(), try fixture.client())
      try await idle.open()
      try await busy.open()
      await busy.send(.text("last"))
      #expect(await eventually { await fixture.server.statistics.requests == 1 })
      async let end: Void = fixture.server.shutdown(grace: .seconds(60))
      #expect(try await idle.frame().closeCode == 1001)
      idle.close()
      gate.open()
      #expect(try await busy.frame().text == "last")
      #expect(try await busy.frame().closeCode == 1001)
      busy.close()
      await end
    }
  }

  @Test("a client that reads nothing is cut off, learns why, and was never given more than one message ahead")
  func slowReader() async throws {
    var configuration = HTTPServerConfiguration.echoing { connection in
      let message = [UInt8](repeating: 65, count: 1 << 20)
      while await connection.send(message) {}
    }
    configuration.unreadTimeout = .milliseconds(200)
    try await ServerFixture.run(configuration) { fixture in
      let client = try fixture.client(receiveBuffer: 65536)
      try await client.open()
      #expect(await eventually { await fixture.server.statistics.unreadWebSockets == 1 })
      let sent = await fixture.server.statistics.bytesOut
      #expect(await fixture.server.statistics.answerBudget.authenticated <= 1 << 20 + 100)
      var received = 0
      var last = try await client.frame()
      while last.opcode != 8 {
        received += last.payload.count
        last = try await client.frame()
      }
      #expect(last.closeCode == 1008)
      #expect(last.text.hasSuffix("the client does not read"))
      #expect(received <= Int(sent))
      // What the systems of both sides hold, and one message.
      #expect(received < 16 << 20)
      #expect(try await client.isAtEnd())
    }
  }

  @Test("a client that reads slowly gets everything, though it takes longer than it may read nothing")
  func patientReader() async throws {
    let size = 16 << 20
    var configuration = HTTPServerConfiguration.echoing { await $0.send([UInt8](repeating: 65, count: size)) }
    configuration.unreadTimeout = .seconds(5)
    try await ServerFixture.run(configuration) { fixture in
      let client = try fixture.client(receiveBuffer: 65536)
      try await client.open()
      // The head of the frame, and the message in pieces.
      #expect(try await client.bytes(10).first == 0x81)
      for _ in 0..<16 {
        #expect(try await client.bytes(size / 16).count == size / 16)
        try await Task.sleep(for: .milliseconds(400))
      }
      #expect(try await client.frame().closeCode == 1000)
    }
  }

  @Test("a client that pings and does not read is cut off")
  func pingFlood() async throws {
    try await ServerFixture.run(.echoing()) { fixture in
      let client = try fixture.client(receiveBuffer: 4096)
      try await client.open()
      let pings = [[UInt8]](
        repeating: ClientFrame(opcode: 9, payload: [UInt8](repeating: 1, count: 125)).bytes, count: 1000)
      let flood = pings.flatMap(\.self)
      #expect(
        await eventually {
          await client.send(flood)
          return await fixture.server.statistics.unreadWebSockets == 1
        })
    }
  }

  @Test("a silent client is pinged, stays when it answers, and is gone when it does not")
  func silence() async throws {
    var configuration = HTTPServerConfiguration.echoing()
    configuration.pingInterval = .seconds(4)
    try await ServerFixture.run(configuration) { fixture in
      let (present, gone) = (try fixture.client(), try fixture.client())
      try await gone.open()
      try await present.open()
      // The other had its last chance before the second of these.
      #expect(await present.answerPings(2, thenSend: "here") == "here")
      #expect(try await gone.frame() == .init(opcode: 9))
      #expect(try await gone.isAtEnd())
    }
  }

  @Test("a message that does not come to its end in time is given up")
  func slowMessage() async throws {
    var configuration = HTTPServerConfiguration.echoing()
    configuration.bodyTimeout = .milliseconds(200)
    try await ServerFixture.run(configuration) { fixture in
      let client = try fixture.client()
      try await client.open()
      await client.send(.text("be", isFinal: false))
      #expect(try await client.frame().closeCode == 1008)
    }
  }

  @Test("the time in which the server does not read is not held against a message")
  func backpressure() async throws {
    let gate = Gate()
    var configuration = HTTPServerConfiguration.echoing { connection in
      await gate.wait()
      await connection.echo()
    }
    configuration.bodyTimeout = .seconds(4)
    try await ServerFixture.run(configuration) { fixture in
      let (client, slow) = (try fixture.client(), try fixture.client())
      try await client.open()
      try await slow.open()
      await client.send(
        (0..<500).flatMap { _ in ClientFrame.text("a").bytes } + ClientFrame.text("be", isFinal: false).bytes)
      // The timeout of another client shows that the time has passed.
      await slow.send(.text("be", isFinal: false))
      #expect(try await slow.frame().closeCode == 1008)
      await client.send(ClientFrame(opcode: 0, payload: Array("fore".utf8)))
      gate.open()
      for _ in 0..<500 { try #require(try await client.frame().text == "a") }
      #expect(try await client.frame().text == "before")
    }
  }

  @Test("a message that arrived while the server was paused has not timed out")
  func pausedServer() async throws {
    let paused = Gate()
    let isSent = Atomic(false)
    var configuration = HTTPServerConfiguration.echoing { connection in
      if let first = await connection.next() { await connection.finish(first) }
      paused.open()
      // Block the loop until the rest is in the socket and the timeout has passed.
      while !isSent.load(ordering: .relaxed) { usleep(1000) }
      usleep(500_000)
      await connection.echo()
    }
    configuration.bodyTimeout = .milliseconds(200)
    try await ServerFixture.run(configuration) { fixture in
      defer { isSent.store(true, ordering: .relaxed) }
      let client = try fixture.client()
      try await client.open()
      await client.send(ClientFrame.text("a").bytes + ClientFrame.text("be", isFinal: false).bytes)
      await paused.wait()
      await client.send(ClientFrame(opcode: 0, payload: Array("fore".utf8)))
      isSent.store(true, ordering: .relaxed)
      #expect(try await client.frame().text == "before")
    }
  }

  @Test("counts as a connection, and its messages against the budget")
  func limits() async throws {
    let gate = Gate()
    var configuration = HTTPServerConfiguration.echoing { connection in
      while let message = await connection.next() {
        await gate.wait()
        await connection.finish(message)
      }
    }
    configuration.maxConnections = 2
    configuration.maxBufferedBytes = 100_000
    try await ServerFixture.run(configuration) { fixture in
      let (holder, other) = (try fixture.client(), try fixture.client())
      try await holder.open()
      try await other.open()
      #expect(try await fixture.ask(RawClient.upgrade()).status == 503)

      await holder.send(ClientFrame(opcode: 2, payload: [UInt8](repeating: 0, count: 60_000)))
      #expect(await eventually { await fixture.server.statistics.requestBudget.authenticated >= 60_000 })
      await other.send(ClientFrame(opcode: 2, payload: [UInt8](repeating: 0, count: 60_000)))
      #expect(try await other.frame().closeCode == 1013)
      gate.open()
      #expect(await eventually { await fixture.server.statistics.requestBudget.authenticated == 0 })
      #expect(await eventually { await fixture.server.statistics.open == 1 })
    }
  }

  private static let tests = #filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined()
  private static let script = "\(tests)/Python/websocket_checks.py"
  private static let library = "/usr/lib/python3/dist-packages/websockets"

  @Test(
    "passes what a real client and a hostile one try, section by section of the Autobahn suite",
    .enabled(if: access(library, F_OK) == 0, "there is no python3-websockets"), arguments: [false, true])
  func conformance(isSecure: Bool) async throws {
    var configuration = HTTPServerConfiguration.echoing()
    configuration.maxRequestBytes = 16 << 20
    let tls = isSecure ? try TestAuthority().server() : nil
    try await ServerFixture.run(configuration, tls: tls) { fixture in
      let address = "\(isSecure ? "wss" : "ws")://127.0.0.1:\(fixture.port)/echo"
      let outcome = try await Program.run("/usr/bin/python3", [Self.script, address])
      #expect(outcome.status == 0, "\(outcome.output)")
      #expect(await eventually { await fixture.server.statistics.open == 0 })
    }
  }

  private static let suite = ProcessInfo.processInfo.environment["HERO_WSTEST"]

  /// PyPI's autobahntestsuite needs Python 2.7, which Debian has no more: `HERO_WSTEST` names its program.
  @Test(.enabled(if: suite != nil, "takes minutes; make test-long ONLY=Autobahn runs it"))
  func `passes the whole Autobahn suite, nothing of it merely by leniency`() async throws {
    var configuration = HTTPServerConfiguration.echoing()
    configuration.maxRequestBytes = 64 << 20
    try await ServerFixture.run(configuration) { fixture in
      let directory = TemporaryDirectory()
      let specification = directory.write(
        """
        {"outdir": "\(directory.path)/reports", "cases": ["*"], "exclude-cases": [], "exclude-agent-cases": {},
         "servers": [{"agent": "hero", "url": "ws://127.0.0.1:\(fixture.port)/echo"}]}
        """, to: "fuzzingclient.json")
      let outcome = try await Program.run(
        try #require(Self.suite), ["-m", "fuzzingclient", "-s", specification], timeout: .seconds(1500))
      #expect(outcome.status == 0, "\(outcome.output)")
      let report = try Data(contentsOf: URL(fileURLWithPath: "\(directory.path)/reports/index.json"))
      let agents = try JSONDecoder().decode([String: [String: Case]].self, from: report)
      let cases = try #require(agents["hero"])
      let counts = Dictionary(grouping: cases.values, by: \.behavior).mapValues(\.count)
      print("Autobahn: \(counts)")
      #expect(cases.count > 200)
      let bad = cases.filter { !["OK", "INFORMATIONAL", "UNIMPLEMENTED"].contains($0.value.behavior) }
      #expect(bad.keys.sorted() == [])
    }
  }

  /// What the suite says of one of its cases.
  private struct Case: Decodable {
    let behavior: String
  }
}

import TLSFixtures
import Testing

/// What a client without a key can make a node keep between two requests.
@Suite("Idle connections", .timeLimit(.minutes(5)))
struct IdleConnectionTests {
  @Test func `keep nothing of a large head`() async throws {
    try await NodeProcess.run { node async throws in
      let script = """
        import re, socket
        def resident(): return int(re.search(r"RssAnon:\\s*(\\d+)", open("/proc/\(node.pid)/status").read())[1])
        def connect():
          client = socket.create_connection(("127.0.0.1", \(node.endpoint.port)), 120)
          client.sendall(b"GET /health HTTP/1.1\\r\\nHost: localhost\\r\\nX: " + b"x" * 30000 + b"\\r\\n\\r\\n")
          assert client.recv(4096).startswith(b"HTTP/1.1 200")
          return client
        first = [connect() for _ in range(20)]
        before = resident()
        clients = [connect() for _ in range(200)]
        print((resident() - before) // len(clients), end="")
        """
      let output = try await Program.run("/usr/bin/python3", ["-c", script]).output
      let kibibytes = try #require(Int(output), "\(output)")
      #expect(kibibytes < 25)
    }
  }
}

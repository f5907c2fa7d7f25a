import Foundation
import JSONRPC
import TestKit
import Testing

/// Servers that are told of the ends of jobs. The receiver is Python's, and checks the signature by its own library.
@Suite("Webhooks", .timeLimit(.minutes(5)))
struct WebhookTests {
  /// Refuses each message the first time. Notes what it gets, and prints its port.
  private static let receiver = """
    import base64, hashlib, hmac, http.server, json, sys
    seen = set()
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            name, time = self.headers["webhook-id"], self.headers["webhook-timestamp"]
            digest = hmac.new(b"a secret of the tests", f"{name}.{time}.".encode() + body, hashlib.sha256).digest()
            signed = self.headers["webhook-signature"] == "v1," + base64.b64encode(digest).decode()
            status = 204 if name in seen else 503
            with open(sys.argv[1], "a") as file:
                file.write(json.dumps({"id": name, "signed": signed, "first": name not in seen, "body": json.loads(body)}) + "\\n")
            seen.add(name)
            self.send_response(status)
            self.end_headers()
        def log_message(self, *words): pass
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    print(server.server_port, flush=True)
    server.serve_forever()
    """

  private struct Receiver {
    let process = Process()
    let port: Int

    init(notes: String) throws {
      process.executableURL = URL(fileURLWithPath: "/usr/bin/python3")
      process.arguments = ["-c", WebhookTests.receiver, notes]
      let output = Pipe()
      process.standardOutput = output
      try process.run()
      // The number may come before the end of its line.
      var line = ""
      while !line.hasSuffix("\n") {
        let part = output.fileHandleForReading.availableData
        if part.isEmpty { break }
        line += String(decoding: part, as: UTF8.self)
      }
      port = try #require(Int(line.dropLast()))
    }
  }

  private func notes(_ path: String) -> [JSON] {
    let text = (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
    return text.split(separator: "\n").compactMap { try? JSON.parse(String($0)) }
  }

  @Test func `each end is told until it is taken, signed, and after a restart those that were left`() async throws {
    try await ClusterScene.run { scene async throws in
      let path = scene.write("", to: "notes")
      let receiver = try Receiver(notes: path)
      // It has the blocked signals of a thread of the tests.
      defer { kill(receiver.process.processIdentifier, SIGKILL) }
      func hook(_ more: String) -> [String] {
        [
          """
          HERO_WEBHOOKS=[{"name": "chat", "url": "http://127.0.0.1:\(receiver.port)/hook", \(more)
          "secret": "a secret of the tests", "events": ["job.failed", "job.completed"], "runner": "r"}]
          """
        ]
      }
      // Refused by its address, all the same it waits.
      try await scene.start("n1", knowsOthers: false, environment: hook(""))
      try await scene.register("r", at: "n1")
      try await scene.register("other", at: "n1")
      #expect(try await scene.run("good", on: "r", "echo", at: "n1")["success"] != nil)
      try await scene.eventually("the refusal is in the log") {
        await scene.log("n1").contains("the URL resolves to a private address; set allow_private to permit it")
      }
      #expect(notes(path).isEmpty)
      let refused = try await scene.call("n1", "webhook.list")
      #expect(refused[0]?["server"] == .string("http://127.0.0.1:\(receiver.port)") && refused[0]?["waiting"] == 1)
      #expect(refused[0]?["problem"]?.stringValue?.contains("resolves to a private address") == true, "\(refused)")
      #expect(await scene.terminate("n1") == 0)
      try await scene.start("n1", knowsOthers: false, environment: hook(#""allow_private": true,"#))
      _ = try await scene.run("bad", on: "r", "echo why >&2; exit 3", at: "n1")
      _ = try await scene.run("elsewhere", on: "other", "echo", at: "n1")
      try await scene.eventually("both were taken") { notes(path).count { $0["first"] == false } == 2 }
      let all = notes(path)
      #expect(all.count == 4 && all.allSatisfy { $0["signed"] == true })
      let taken = all.filter { $0["first"] == false }.map { $0["body"] }
      let jobs = Dictionary(uniqueKeysWithValues: taken.map { ($0?["data"]?["job"]?.stringValue ?? "", $0?["type"]) })
      #expect(jobs == ["good": "job.completed", "bad": "job.failed"])
      #expect(taken.contains { $0?["data"]?["reason"]?.stringValue?.hasPrefix("exit status 3") == true })
      try await scene.eventually("the node has both answers") {
        try await scene.call("n1", "webhook.list")[0]?["waiting"] == 0
      }
      let later = try await scene.call("n1", "webhook.list")
      #expect(later[0]?["delivered"] == 2 && later[0]?["problem"] == .null, "\(later)")
      let metrics = try await scene.metrics("n1")
      #expect(metrics.contains(#"hero_webhook_messages_total{webhook="chat",outcome="delivered"} 2"#))
      #expect(metrics.contains(#"hero_webhook_waiting{webhook="chat"} 0"#))
      // What has arrived is not told again.
      try await scene.eventually("the place is noted") {
        (try? String(contentsOfFile: "\(scene.dataDirectory("n1"))/webhooks.json", encoding: .utf8))?.contains("chat")
          == true
      }
      #expect(await scene.terminate("n1") == 0)
      try await scene.start("n1", knowsOthers: false, environment: hook(#""allow_private": true,"#))
      _ = try await scene.run("last", on: "r", "echo", at: "n1")
      try await scene.eventually("the last one was taken") { notes(path).count { $0["first"] == false } == 3 }
      #expect(notes(path).count == 6)
    }
  }
}

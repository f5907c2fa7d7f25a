import EventLoop
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import JobModel
@testable import Registry
@testable import Runners
@testable import SupervisorAPI

/// Jobs that workers on other machines fetch, as their calls see it.
@Suite("Work of remote workers", .timeLimit(.minutes(5)))
struct WorkMethodTests {
  private static func options(
    concurrency: Int = 10, workers: RunnerWorkers = .remote, leaseSeconds: Int = 60,
    _ change: (inout RunnerSettings) -> Void = { _ in }
  ) -> TestNode.Options {
    var options = TestNode.Options()
    var settings = runner("r", queue: "q", concurrency: concurrency)
    settings.workers = workers
    settings.leaseSeconds = leaseSeconds
    change(&settings)
    options.runners = [settings]
    return options
  }

  @Test func `a worker that waits gets a job at once, and says its result`() async throws {
    try await TestNode.run(Self.options()) { node async throws in
      async let waiting = node.fetch(["wait_seconds": 60])
      // An executor that only workers have.
      try await node.start(job("j", "world", executor: "greet"))
      let work = try #require(try await waiting.first)
      #expect(work["job"]?["payload"] == "world" && work["job"]?["executor"] == "greet")
      #expect(work["attempt"] == 1 && work["lease_seconds"] == 60)
      #expect(try await node.status("j") == "running")
      #expect(try await node.renew(work) == "active")

      async let result = node.call("job.result", ["j"])
      #expect(try await node.finish(work, ["success": "hello world"]) == .null)
      #expect(try await result == ["success": "hello world"])
      // Its answer may have been lost.
      #expect(try await node.finish(work, ["success": "hello world"]) == .null)
      #expect(try await node.renew(work) == "lost")
      for (method, more) in [("work.finish", ["success": "other"]), ("work.release", [:])] as [(String, JSONObject)] {
        #expect(try await node.error(method, node.lease(of: work, more)).code == -32003)
      }
      #expect(try await node.call("job.result", ["j"]) == ["success": "hello world"])
      let history = try await node.call("job.history", ["j"]).arrayValue ?? []
      #expect(history.contains { $0["reason"] == "by worker w" }, "\(history)")
    }
  }

  @Test func `a short output may come with the result`() async throws {
    try await TestNode.run(Self.options()) { node async throws in
      try await node.start(job("j"))
      let work = try #require(try await node.fetch().first)
      #expect(work["max_inline_output_bytes"] == 65536)
      let large = JSON.string(String(repeating: "x", count: 65537))
      let refused: [JSONObject] = [
        ["error": "no", "output": ["stdout": "a"]], ["success": "", "output": ["stdout": large]],
        ["success": "", "output": ["stdout": "a", "number": 1]],
      ]
      for fields in refused {
        #expect(try await node.error("work.finish", node.lease(of: work, fields)).code == -32602)
      }
      _ = try await node.finish(
        work, ["success": "42", "output": ["stdout": "b3V0", "stderr": "ZXJy", "encoding": "base64"]])
      #expect(try await node.call("job.result", ["j"]) == ["success": "42"])
      for (stream, text) in [("stdout", "out"), ("stderr", "err")] as [(JSON, JSON)] {
        #expect(try await node.call("job.logs", ["job_id": "j", "stream": stream])["data"] == text)
      }
    }
  }

  @Test func `the owner enforces the timeout, and keeps the slot until the worker confirms`() async throws {
    try await TestNode.run(Self.options(concurrency: 1)) { node async throws in
      try await node.start(job("slow", timeout: 0.1))
      try await node.start(job("next"))
      let work = try #require(try await node.fetch().first)
      #expect(try await eventually { try await node.renew(work) == "stop" })
      #expect(try await node.fetch().isEmpty)
      #expect(try await node.finish(work, ["success": "late"]) == .null)
      #expect(try await node.status("slow") == "timeout")
      #expect(try await node.call("job.result", ["slow"]) == ["error": "timed out after 0.1 s"])
      #expect(try await node.fetch().count == 1)
    }
  }

  @Test func `a worker that has disconnected gets no job, and a job names the executor that it lacks`() async throws {
    try await TestNode.run(Self.options()) { node async throws in
      let params = node.request(["wait_seconds": 60, "executors": ["greet"]])
      let body = (["jsonrpc": "2.0", "id": 1, "method": "work.fetch", "params": params] as JSON).text
      let head = "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length:"
      let socket = try HeldSocket(port: Int(node.endpoint.port))
      socket.send(Array("\(head) \(body.utf8.count)\r\n\r\n\(body)".utf8))
      #expect(await eventually { await node.registry.hasFetcher(of: RunnerName(trusted: "r")) })
      try await node.start(job("typo", executor: "gret"))
      #expect(try await node.call("job.get", ["typo"])["waiting"] == #"no connected worker handles executor "gret""#)
      socket.close()
      try await node.start(job("j", executor: "greet"))
      #expect(try await node.fetch(["executors": ["greet"], "wait_seconds": 20]).first?["attempt"] == 1)
    }
  }

  @Test func `who asks too early gets nothing, and executors and concurrency bound what is given`() async throws {
    try await TestNode.run(Self.options(concurrency: 2)) { node async throws in
      #expect(try await node.fetch().isEmpty)
      try await node.start(job("a", executor: "greet"))
      let details = try await node.call("job.get", ["a"])
      #expect(details["waiting"]?.stringValue?.hasPrefix("no worker is connected") == true, "\(details)")
      for id in ["b", "c", "d"] { try await node.start(job(id)) }
      #expect(try await node.fetch(["executors": ["other"]]).isEmpty)
      let first = try await node.fetch(["executors": ["shell"], "max": 1])
      #expect(first.map { $0["job"]?["id"] } == ["b"])
      // One slot is left; a job that is given back has its place before the others.
      let second = try await node.fetch(["max": 100])
      #expect(second.map { $0["job"]?["id"] } == ["a"])
      #expect(try await node.fetch().isEmpty)
      #expect(try await node.call("work.release", node.lease(of: first[0])) == .null)
      #expect(try await node.status("b") == "queued")
      let again = try await node.fetch(["max": 100])
      #expect(again.map { $0["job"]?["id"] } == ["b"] && again[0]["attempt"] == 1)
    }
  }

  @Test(arguments: ["release", "loss", "failure"])
  func `a job that waits again comes before those behind it, also where a worker waits for one`(
    reason: String
  ) async throws {
    var backoff = Backoff()
    (backoff.kind, backoff.seconds) = (.constant, 0)
    let pause = backoff
    let options = Self.options(concurrency: 1, leaseSeconds: reason == "loss" ? 1 : 60) {
      ($0.maxAttempts, $0.retryOn, $0.backoff) = (9, [.failed], pause)
    }
    try await TestNode.run(options) { node async throws in
      for id in ["a", "b"] { try await node.start(job(id)) }
      let first = try #require(try await node.fetch().first)
      async let next = node.fetch(["wait_seconds": 60])
      let hasAsked = try await eventually {
        if await node.registry.hasFetcher(of: RunnerName(trusted: "r")) { return true }
        // On a busy machine the lease may be over before the worker is seen to wait.
        return try await node.call("job.get", ["a"])["attempt"] != 1
      }
      #expect(hasAsked)
      switch reason {
      case "release": #expect(try await node.call("work.release", node.lease(of: first)) == .null)
      case "failure": #expect(try await node.finish(first, ["error": "no"]) == .null)
      default: break
      }
      #expect(try await next.map { $0["job"]?["id"] } == ["a"])
    }
  }

  @Test func `a lease that is not renewed is the loss of a node`() async throws {
    try await TestNode.run(Self.options(leaseSeconds: 1) { $0.maxAttempts = 2 }) { node async throws in
      try await node.start(job("j"))
      let lost = try #require(try await node.fetch().first)
      let second = try #require(try await node.fetch(["wait_seconds": 30]).first)
      #expect(second["attempt"] == 2 && second["lease"] != lost["lease"])
      #expect(try await node.renew(lost) == "lost")
      #expect(try await node.error("work.finish", node.lease(of: lost, ["success": "late"])).code == -32003)
      // That was its last attempt.
      let error = try await node.call("job.result", ["j"])["error"]
      #expect(error == "its worker w was lost while it ran (attempt 2 of 2)")
    }
  }

  @Test func `what a worker hands over is read while the job runs, and when it has failed`() async throws {
    var options = Self.options()
    options.maxOutputBytes = 100
    try await TestNode.run(options) { node async throws in
      try await node.start(job("j"))
      let work = try #require(try await node.fetch().first)
      func hand(_ piece: JSONObject) async throws -> JSON {
        try await node.call("work.output", node.lease(of: work, piece))
      }
      async let waiting = node.call("job.logs", ["job_id": "j", "wait_seconds": 60])
      #expect(try await hand(["stdout": "half way\n"]) == true)
      #expect(try await waiting["data"] == "half way\n")
      #expect(try await hand(["number": 1, "stderr": "AP8=", "encoding": "base64"]) == true)
      #expect(try await hand(["number": 1, "stderr": "/w==", "encoding": "base64"]) == true)
      #expect(try await hand(["number": 2, "stdout": .string(String(repeating: "x", count: 200))]) == false)
      let wrong = try await node.error("work.output", node.lease(of: work, ["stdout": "?", "encoding": "base64"]))
      #expect(wrong.code == -32602 && wrong.message.contains("stdout"))
      _ = try await node.finish(work, ["error": "exit status 1", "exit_status": 1])
      let errors = try await node.call("job.logs", ["job_id": "j", "stream": "stderr"])
      #expect(errors["data"] == "/w==" && errors["eof"] == true)
      #expect(try await node.error("work.output", node.lease(of: work, ["stdout": "late"])).code == -32003)
    }
  }

  @Test func `a long piece of output after a gap is read back whole`() async throws {
    try await TestNode.run(Self.options()) { node async throws in
      try await node.start(job("j"))
      let work = try #require(try await node.fetch().first)
      let text = JSON.string(String(repeating: "x", count: 600_000))
      #expect(try await node.call("work.output", node.lease(of: work, ["stdout": text, "stdout_dropped": 1])) == true)
      _ = try await node.finish(work, ["error": "exit status 1"])
      let isWhole = try await node.call("job.logs", ["job_id": "j", "limit": 1_048_576])["data"] == text
      #expect(isWhole)
    }
  }

  @Test func `a job that is stopped ends when its worker says so`() async throws {
    try await TestNode.run(Self.options()) { node async throws in
      try await node.start(job("j"))
      let work = try #require(try await node.fetch().first)
      async let stopped = node.call("job.stop", node.secret(job: "j"))
      #expect(try await eventually { try await node.renew(work) == "stop" })
      #expect(try await node.status("j") == "running")
      #expect(try await node.finish(work, ["error": "stopped"]) == .null)
      #expect(try await stopped == .null)
      #expect(try await node.call("job.result", ["j"]) == ["error": "stopped"])
      #expect(try await node.call("job.history", ["j"]).arrayValue?.last?["by"] == "a key")
    }
  }

  @Test func `a job that fails at a worker has its further attempts`() async throws {
    let options = Self.options { settings in
      settings.retryOn = [.exitStatus(7), .timeout]
      settings.backoff.seconds = 0.01
    }
    try await TestNode.run(options) { node async throws in
      try await node.start(job("j"))
      let ends: [JSONObject] = [
        ["error": "exit status 7", "exit_status": 7], ["error": "timed out", "cause": "timeout"],
      ]
      for (number, end) in ends.enumerated() {
        let work = try #require(try await node.fetch(["wait_seconds": 30]).first)
        #expect(work["attempt"] == .int(Int64(number + 1)))
        #expect(try await node.finish(work, end) == .null)
        #expect(try await node.finish(work, end) == .null)
      }
      let last = try #require(try await node.fetch(["wait_seconds": 30]).first)
      #expect(try await node.finish(last, ["error": "exit status 6", "exit_status": 6]) == .null)
      #expect(try await node.call("job.result", ["j"]) == ["error": "exit status 6"])
      #expect(try await node.status("j") == "failed")
    }
  }

  @Test func `a node executes jobs itself where it may, unless a worker waits`() async throws {
    try await TestNode.run(Self.options(workers: .both)) { node async throws in
      #expect(try await node.run(job("local", "echo here")) == ["success": "here\n"])
      async let waiting = node.fetch(["wait_seconds": 60])
      #expect(await eventually { await node.registry.hasFetcher(of: RunnerName(trusted: "r")) })
      try await node.start(job("remote"))
      #expect(try await waiting.first?["job"]?["id"] == "remote")

      // From now on it is the node's alone.
      let update: JSON = ["secret": .string(Key.register), "name": "r", "workers": "local"]
      #expect(try await node.call("runner.update", ["params": update])["workers"] == "local")
      #expect(try await node.error("work.fetch", node.request()).code == -32003)
      #expect(try await node.error("runner.update", ["params": update.with("workers", value: "me")]).code == -32602)
    }
  }

  @Test func `a key of scope worker opens the work of its runners, and nothing else`() async throws {
    var options = Self.options()
    options.runners.append(runner("s", queue: "s"))
    options.openMethods = .closed(reason: "the test")
    try await TestNode.run(options) { node async throws in
      let created = try await node.call(
        "key.create",
        ["params": ["secret": .string(Key.admin), "name": "w", "scopes": ["worker"], "runners": ["r"]]])
      let key = try #require(created["key"] ?? created["secret"], "\(created)")
      try await node.start(job("j", executor: "greet"))
      let work = try #require(try await node.fetch(["secret": key]).first)
      #expect(try await node.error("work.fetch", node.request(["secret": key, "runner": "s"])).code == -32001)
      #expect(try await node.error("job.start", ["secret": key, "job_id": "j"]).code == -32001)
      #expect(try await node.error("job.status", ["job_id": "j", "secret": key]).code == -32001)
      #expect(try await node.error("work.fetch", node.request(["secret": .string(Key.register)])).code == -32001)
      #expect(try await node.finish(work, ["secret": key, "success": ""]) == .null)
    }
  }

  @Test func `leases outlive the restart of their node, and one that is not renewed then ends`() async throws {
    let directory = TemporaryDirectory()
    var options = Self.options(leaseSeconds: 8)
    options.database = "\(directory.path)/jobs.db"
    let first = Box<[JSON]>([])
    try await TestNode.run(options) { node async throws in
      for id in ["kept", "left"] { try await node.start(job(id)) }
      first.value = try await node.fetch(["max": 2])
      #expect(first.value.count == 2)
    }
    try await TestNode.run(options) { node async throws in
      let work = first.value
      #expect(try await node.renew(work[0]) == "active")
      // Nobody else has it before a whole lease is over.
      #expect(try await node.fetch().isEmpty)
      #expect(try await node.finish(work[0], ["success": "kept"]) == .null)
      #expect(try await node.call("job.result", ["kept"]) == ["success": "kept"])
      let again = try #require(try await node.fetch(["wait_seconds": 30]).first)
      #expect(again["job"]?["id"] == "left" && again["attempt"] == 2)
      #expect(try await node.error("work.finish", node.lease(of: work[1], ["success": ""])).code == -32003)
    }
  }

  @Test func `whoever follows the output of a leased job hears of its end at once`() async throws {
    try await TestNode.run(Self.options()) { node async throws in
      try await node.start(job("j"))
      let work = try #require(try await node.fetch(["wait_seconds": 60]).first)
      // The call itself gives up after 30 s.
      async let output = node.call("job.logs", ["job_id": "j", "wait_seconds": 60])
      #expect(await eventually { await node.server.statistics.answerBudget.unauthenticated > 0 })
      _ = try await node.finish(work, ["success": ""])
      #expect(try await output["eof"] == true)
    }
  }
}

/// What one node's scenario leaves to the next.
private final class Box<Value> {
  var value: Value
  init(_ value: Value) { self.value = value }
}

extension TestNode {
  fileprivate func request(_ more: JSONObject = [:]) -> JSON {
    var params: JSONObject = ["secret": .string(Key.user), "runner": "r", "worker": "w"]
    for (name, value) in more.members { params[name] = value }
    return .object(params)
  }

  fileprivate func fetch(_ more: JSONObject = [:]) async throws -> [JSON] {
    let answer = try await client.call("work.fetch", request(more), timeout: .seconds(90))
    return try #require(answer.arrayValue)
  }

  fileprivate func lease(of work: JSON, _ more: JSONObject = [:]) -> JSON {
    var params: JSONObject = ["secret": .string(Key.user), "lease": work["lease"] ?? .null]
    for (name, value) in more.members { params[name] = value }
    return .object(params)
  }

  fileprivate func finish(_ work: JSON, _ more: JSONObject) async throws -> JSON {
    try await call("work.finish", lease(of: work, more))
  }

  fileprivate func renew(_ work: JSON) async throws -> String? {
    let leases: JSON = .array([work["lease"] ?? .null])
    let answer = try await call("work.renew", ["secret": .string(Key.user), "leases": leases])
    #expect(answer[0]?["lease"] == work["lease"])
    return answer[0]?["state"]?.stringValue
  }
}

extension RunnerRegistry {
  fileprivate func hasFetcher(of name: RunnerName) async -> Bool {
    await local.runners[name]?.queue.hasFetcher(of: name) == true
  }
}

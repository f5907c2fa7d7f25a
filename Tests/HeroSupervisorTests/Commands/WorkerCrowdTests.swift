import Foundation
import JSONRPC
import PostgresServer
import SupervisorClient
import TestKit
import Testing

/// Many workers on several queues, while workers and owners die or stand still, and the network drops their calls.
@Suite("A crowd of workers", .serialized, .timeLimit(.minutes(20)))
struct WorkerCrowdTests {
  private static let names = ["n1", "n2", "n3"]

  private static func number(_ variable: String, default fallback: Int) -> Int {
    ProcessInfo.processInfo.environment[variable].flatMap(Int.init) ?? fallback
  }

  @Test(.chaos, arguments: [false, true])
  func `each job has one result, none runs beside itself, and a queue keeps its order`(isShared: Bool) async throws {
    if isShared, !PostgresServer.isInstalled { try Test.cancel("PostgreSQL's server is not installed") }
    let workers = Self.number("HERO_WORKERS", default: 4)
    let queues = max(1, workers / 4)
    let jobs = Self.number("HERO_WORKER_JOBS", default: 8)
    let network = TestNetwork.isPermitted ? await TestNetwork.make(Self.names) : nil
    let server =
      isShared ? try await PostgresServer.aside { try PostgresServer(settings: ["listen_addresses = '*'"]) } : nil
    defer { server?.remove() }
    let url = try server?.makeDatabase().replacing("127.0.0.1", with: network?.host ?? "127.0.0.1")
    let store = url.map { #"{"postgres": {"url": "\#($0)", "lease_seconds": 5}}"# } ?? #"{"sqlite": {}}"#
    try await ClusterScene.run(profile: "lan", network: network, store: store) { scene async throws in
      try await scene.start(Self.names)
      for queue in 0..<queues {
        try await scene.register("q\(queue)", at: Self.names[queue % 3])
        let settings: JSONObject = [
          "name": .string("q\(queue)"), "workers": "remote", "lease_seconds": 3, "max_attempts": 1000,
          // The order of the first is looked at.
          "concurrency": queue == 0 ? 1 : 20,
        ]
        _ = try await scene.admin("runner.update", settings, at: "n1")
      }
      let script = """
        exec 9>$RUNS.$HERO_JOB_ID
        flock -n 9 || echo $HERO_JOB_ID >>$RUNS.doubled
        echo $HERO_JOB_ID >>$RUNS
        sleep 0.3
        """
      for job in 0..<jobs {
        for queue in 0..<queues { try await scene.start(job: "q\(queue)-\(job)", on: "q\(queue)", script, at: "n2") }
      }
      var dice = Chaos.current.generator("disturber")
      var crowd: [Int: CommandLineTool] = [:]
      for number in 0..<workers { crowd[number] = try await start(number, queue: number % queues, scene) }
      while try await ended(scene) < jobs * queues {
        try await scene.loop.sleep(for: .milliseconds(Int.random(in: 300...1500, using: &dice)))
        let worker = Int.random(in: 0..<workers, using: &dice)
        let node = Self.names.randomElement(using: &dice)!
        switch Int.random(in: 0..<6, using: &dice) {
        case 0, 1:
          Chaos.current.note("worker \(worker) dies")
          crowd[worker]!.kill()
          crowd[worker] = try await start(worker, queue: worker % queues, scene)
        case 2:
          // For longer than its leases last: its jobs are to be gone before others start them.
          Chaos.current.note("worker \(worker) stands still")
          crowd[worker]!.pause()
          try await scene.loop.sleep(for: .seconds(5))
          crowd[worker]!.resume()
        case 3:
          // Without a network of their own nodes return at other ports, and the workers need some that they know.
          let node = network == nil ? "n3" : node
          Chaos.current.note("\(node) dies")
          await scene.kill(node)
          try await scene.start(node)
        case 4 where network != nil:
          let isIncoming = Bool.random(using: &dice)
          Chaos.current.note("all \(isIncoming ? "requests" : "answers") are lost, for longer than a lease")
          await network?.aside { for name in Self.names { $0.silence(name, incoming: isIncoming) } }
          try await scene.loop.sleep(for: .seconds(4))
          await network?.aside { $0.heal() }
        default:
          Chaos.current.note("\(node) stands still")
          await scene.pause(node)
          try await scene.loop.sleep(for: .seconds(2))
          await scene.resume(node)
        }
      }
      let runs = scene.countRuns()
      #expect(runs.count == jobs * queues)
      try await scene.agree(Self.names)
      for number in 0..<jobs * queues {
        let id = "q\(number % queues)-\(number / queues)"
        let details = try await scene.call("n1", "job.get", [.string(id)])
        #expect(try await scene.call("n1", "job.result", [.string(id)]) == ["success": ""], "\(details.text)")
        let attempts = details["attempt"]?.intValue ?? 0
        #expect(attempts >= runs[id, default: 0], "\(id)")
      }
      #expect((try? String(contentsOfFile: scene.runs + ".doubled", encoding: .utf8)) == nil)
      let starts = try String(contentsOfFile: scene.runs, encoding: .utf8).split(separator: "\n")
      let order = starts.compactMap { $0.hasPrefix("q0-") ? Int($0.dropFirst(3)) : nil }
      #expect(order == order.sorted() && Set(order).count == jobs, "\(order)")
      for worker in crowd.values { worker.terminate() }
      for worker in crowd.values {
        let outcome = await worker.outcome()
        #expect(outcome.status == 0, "\(outcome.error)")
      }
    }
  }

  private func start(_ number: Int, queue: Int, _ scene: ClusterScene) async throws -> CommandLineTool {
    var arguments = ["worker", "--runner", "q\(queue)", "--name", "w\(number)", "--concurrency", "2"]
    for node in Self.names { arguments += ["--endpoint", try #require(await scene.endpoints[node])] }
    let worker = try CommandLineTool(
      arguments,
      environment: [
        "HERO_SECRET": scene.secret, "HERO_JOBS_CONTROL_GROUPS": "false", "TMPDIR": scene.dataDirectory("n1"),
      ])
    try worker.start()
    #expect(await worker.said("worker ready"), "\(worker.errorSoFar)")
    return worker
  }

  /// How many jobs have ended, by a node that answers.
  private func ended(_ scene: ClusterScene) async throws -> Int {
    for name in Self.names {
      var count = 0
      do throws(ClientError) {
        for status in ["completed", "failed", "timeout"] {
          let query: JSON = ["params": ["status": .string(status), "limit": 1000]]
          count += try await scene.call(name, "jobs.query", query, timeout: .seconds(5))["jobs"]?.arrayValue?.count ?? 0
        }
        return count
      } catch {}
    }
    return 0
  }
}

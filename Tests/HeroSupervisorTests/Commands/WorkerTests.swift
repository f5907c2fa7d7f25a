import Foundation
import JSONRPC
import PostgresServer
import SupervisorClient
import Testing

/// `hero-supervisor worker` as a process, for nodes that are processes.
@Suite("Workers on other machines", .serialized, .timeLimit(.minutes(8)))
struct WorkerTests {
  /// Starts a worker that calls these nodes, and waits until it is ready.
  private func start(
    _ name: String, concurrency: Int = 2, of scene: ClusterScene, at nodes: [String]
  ) async throws -> CommandLineTool {
    var arguments = ["worker", "--runner", "work", "--name", name, "--concurrency", "\(concurrency)"]
    for node in nodes { arguments += ["--endpoint", try #require(await scene.endpoints[node])] }
    let worker = try CommandLineTool(
      arguments,
      environment: [
        "HERO_SECRET": scene.secret, "HERO_JOBS_CONTROL_GROUPS": "false", "TMPDIR": scene.dataDirectory(nodes[0]),
      ])
    try worker.start()
    #expect(await worker.said("worker ready"), "\(worker.errorSoFar)")
    return worker
  }

  private func register(_ scene: ClusterScene, at node: String, _ more: JSONObject) async throws {
    try await scene.register("work", at: node)
    var settings: JSONObject = ["name": "work", "workers": "remote", "concurrency": 20]
    for (name, value) in more.members { settings[name] = value }
    _ = try await scene.admin("runner.update", settings, at: node)
  }

  @Test func `the output of a job that ends while its owner is away arrives with its result`() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start(["n1", "n2"])
      try await register(scene, at: "n1", ["lease_seconds": 600])
      let worker = try await start("w", of: scene, at: ["n2"])
      let payload = "touch $RUNS; until [ -e $RUNS.gate ]; do sleep 0.02; done; echo late >&2"
      try await scene.start(job: "j", on: "work", payload, at: "n1")
      try await scene.eventually("it runs") { FileManager.default.fileExists(atPath: scene.runs) }
      await scene.kill("n1")
      _ = scene.write("", to: "runs.gate")
      #expect(await worker.said("cannot finish or release a job"))
      try await scene.start("n1")
      #expect(try await scene.call("n1", "job.result", ["j"]) == ["success": ""])
      #expect(try await scene.call("n1", "job.logs", ["job_id": "j", "stream": "stderr"])["data"] == "late\n")
      worker.kill()
      _ = await worker.outcome()
    }
  }

  @Test func `a worker that nodes refuse says why, and ends`() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start(["n1"])
      try await scene.register("work", at: "n1")
      let worker = try await start("w", of: scene, at: ["n1"])
      let outcome = await worker.outcome()
      #expect(outcome.status == 4 && outcome.error.contains("remote workers are not enabled"), "\(outcome.error)")
    }
  }

  @Test(arguments: [false, true])
  func `jobs survive their worker and the owner of their runner, and none runs twice at a time`(
    isShared: Bool
  ) async throws {
    if isShared, !PostgresServer.isInstalled { try Test.cancel("PostgreSQL's server is not installed") }
    let url = isShared ? try PostgresServer.shared.get().makeDatabase() : ""
    let store = isShared ? ClusterScene.store(url: url) : #"{"sqlite": {}}"#
    try await ClusterScene.run(store: store) { scene async throws in
      let names = ["n1", "n2", "n3"]
      try await scene.start(names)
      try await register(scene, at: "n3", ["lease_seconds": 4, "max_attempts": 10])
      var workers: [CommandLineTool] = []
      for number in 0..<3 { workers.append(try await start("w\(number)", of: scene, at: ["n1", "n2"])) }
      let script = """
        exec 9>$RUNS.$HERO_JOB_ID
        flock -n 9 || echo $HERO_JOB_ID >>$RUNS.doubled
        sleep 0.4
        echo $HERO_JOB_ID $HERO_NODE >>$RUNS
        """
      let jobs = (0..<40).map { "job-\($0)" }
      for job in jobs { try await scene.start(job: job, on: "work", script, at: "n1") }
      try await scene.eventually("some have ended") { scene.countRuns().count >= 5 }
      workers[0].kill()
      await scene.kill("n3")
      try await scene.eventually("it has another owner") {
        ["n1", "n2"].contains(try await scene.owners("n1")["work"])
      }
      if isShared {
        // What others had goes on without that node.
        try await scene.eventually("all ended") { try await ended(scene, "n1") == jobs.count }
      }
      try await scene.start("n3")
      try await scene.connected(names)
      try await scene.eventually("all ended") { try await ended(scene, "n1") == jobs.count }
      for job in jobs { #expect(try await scene.call("n2", "job.result", [.string(job)]) == ["success": ""]) }
      let doubled = try? String(contentsOfFile: scene.runs + ".doubled", encoding: .utf8)
      #expect(doubled == nil)
      for worker in workers.dropFirst() { worker.terminate() }
      for worker in workers.dropFirst() {
        let outcome = await worker.outcome()
        #expect(outcome.status == 0, "\(outcome.error)")
      }
    }
  }

  private func ended(_ scene: ClusterScene, _ node: String) async throws -> Int? {
    let params: JSON = ["params": ["runner": "work", "status": "completed", "limit": 1000]]
    return try await scene.call(node, "jobs.query", params)["jobs"]?.arrayValue?.count
  }
}

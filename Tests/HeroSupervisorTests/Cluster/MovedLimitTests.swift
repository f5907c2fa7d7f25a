import JSONRPC
import SupervisorClient
import TestKit
import Testing

@Suite(.timeLimit(.minutes(5))) struct MovedLimitTests {
  @Test(arguments: [false, true])
  func `a limit counts a job that still runs under a former owner`(isShared: Bool) async throws {
    let directory = TemporaryDirectory()
    try await ClusterScene.run(store: ClusterScene.store(isShared: isShared)) { scene async throws in
      try await scene.start(["n1", "n2"])
      try await scene.register("r", at: "n1")
      _ = try await scene.admin("runner.update", ["name": "r", "concurrency": 4], at: "n1")
      let path = directory.path
      let payloads = ["touch \(path)/runs; until [ -e \(path)/go ]; do sleep 0.05; done", "cat \(path)/go"]
      for (id, payload) in zip(["first", "second"], payloads) {
        var job = try #require(await scene.job(id, on: "r", payload, executor: "shell")["params"]?["job"]?.objectValue)
        job["limit"] = ["key": "k"]
        _ = try await scene.admin("jobs.submit", ["jobs": [.object(job)]], at: "n1")
      }
      try await scene.eventually("the first job runs") { directory.text("runs") != nil }
      // The runner leaves, returns and leaves again. Each time, a later job without the key gets a slot.
      for round in 0..<3 {
        let owner = try #require(try await scene.owners("n1")["r"])
        _ = try await scene.admin("node.drain", ["node": .string(owner)], at: "n1")
        _ = try await scene.admin("node.drain", ["node": .string(owner), "undo": true], at: "n1")
        #expect(try await scene.run("free \(round)", on: "r", "true", at: "n1") == ["success": ""])
        #expect(try await scene.call("n1", "job.status", ["second"])["status"] == "queued", "round \(round)")
      }
      directory.write("free", to: "go")
      #expect(try await scene.call("n1", "job.result", ["second"]) == ["success": "free"])
    }
  }
}

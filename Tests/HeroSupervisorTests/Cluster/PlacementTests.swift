import JSONRPC
import TestKit
import Testing

/// Runners that want something of the node on which they live.
@Suite("Runners and labels", .timeLimit(.minutes(5)))
struct PlacementTests {
  @Test func `a runner lives where it finds what it requires, also after a loss, and else waits`() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start("n1")
      for name in ["n2", "n3"] { try await scene.start(name, environment: ["HERO_CLUSTER_LABELS=gpu,made-by=\(name)"]) }
      for name in ["n1", "n2", "n3"] { try await scene.sees(name, ["n1": "alive", "n2": "alive", "n3": "alive"]) }
      try await scene.agree(["n1", "n2", "n3"])
      let members = try await scene.call("n1", "cluster.members").arrayValue ?? []
      #expect(members.first { $0["name"] == "n2" }?["labels"] == ["gpu", "made-by=n2", "node=n2"])
      _ = try await scene.admin(
        "register_runner", ["name": "r", "queue": "r", "require": ["gpu"], "prefer": ["made-by=n3"]], at: "n1")
      #expect(try await scene.run("first", on: "r", "echo $HERO_NODE", at: "n1") == ["success": "n3\n"])
      await scene.kill("n3")
      try await scene.eventually("the other node with it has the runner") {
        try await scene.call("n1", "get_runner_status", ["r"])["node"] == "n2"
      }
      #expect(try await scene.run("second", on: "r", "echo $HERO_NODE", at: "n1") == ["success": "n2\n"])
      // Nobody has this. The runner stays where it is, and starts nothing.
      _ = try await scene.admin("runner.update", ["name": "r", "require": ["gpu", "quantum"]], at: "n1")
      try await scene.start(job: "third", on: "r", "echo $HERO_NODE", at: "n1")
      let waiting = "runner r requires labels that this node lacks: gpu, quantum"
      #expect(try await scene.call("n1", "job.get", ["third"])["waiting"] == .string(waiting))
      #expect(try await scene.call("n1", "job.status", ["third"])["status"] == "queued")
      _ = try await scene.admin("runner.update", ["name": "r", "require": ["!gpu"]], at: "n1")
      #expect(try await scene.call("n2", "job.result", ["third"]) == ["success": "n1\n"])
    }
  }

  @Test func `a configured runner that is moved just after the start stays where it was moved`() async throws {
    let names = (0..<6).map { "r\($0)" }
    let runners = JSON.array(names.map { ["name": .string($0)] }).text
    try await ClusterScene.run(runners: runners) { scene async throws in
      try await scene.start(["n1", "n2", "n3"])
      try await scene.agree(["n1", "n2", "n3"])
      for name in names {
        _ = try await scene.admin("runner.move", ["name": .string(name), "node": "n1"], at: "n2")
        #expect(try await scene.run("first-\(name)", on: name, "echo $HERO_NODE", at: "n3") == ["success": "n1\n"])
      }
      #expect(Set(try await scene.owners("n1").values) == ["n1"])
    }
  }
}

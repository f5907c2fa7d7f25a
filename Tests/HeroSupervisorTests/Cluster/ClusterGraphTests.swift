import Foundation
import JSONRPC
import Testing

/// Jobs that depend on each other and whose runners have different owners.
@Suite("Graphs across owners", .serialized, .timeLimit(.minutes(10)))
struct ClusterGraphTests {
  private func job(
    _ id: String, on runner: String, after: [JSON] = [], executor: String = "shell", _ scene: ClusterScene
  ) async -> JSON {
    var job = await scene.job(id, on: runner, "echo $HERO_JOB_ID >>$RUNS", executor: executor)["params"]!["job"]!
      .objectValue!
    if !after.isEmpty { job["after"] = .array(after) }
    return .object(job)
  }

  /// Submits all or none, and returns the error code of each; 0 for none.
  private func submit(_ jobs: [JSON], _ scene: ClusterScene) async throws -> [Int64] {
    let answers = try await scene.admin("jobs.submit", ["jobs": .array(jobs), "atomic": true], at: "n1")
    return answers.arrayValue?.map { $0["error"]?["code"]?.intValue ?? 0 } ?? []
  }

  @Test(arguments: [false, true])
  func `a graph is made whole or not at all, and runs in order over the death of an owner`(isShared: Bool) async throws
  {
    try await ClusterScene.run(store: try ClusterScene.store(isShared: isShared)) { scene async throws in
      try await scene.start(["n1", "n2", "n3"])
      for number in 1...3 { try await scene.register("r\(number)", at: "n\(number)") }
      let graph = await [
        job("d", on: "r2", after: ["b", "c"], scene), job("c", on: "r3", after: ["b"], scene),
        job("b", on: "r2", after: ["a"], scene),
      ]
      let invalid = await job("x", on: "r1", executor: "unknown", scene)
      #expect(try await submit(graph + [invalid], scene) == [-32602, -32602, -32602, -32602])
      #expect(try await scene.call("n1", "jobs.list") == [])
      #expect(try await submit(graph, scene) == [0, 0, 0])
      #expect(try await submit([job("a", on: "r1", after: ["d"], scene)], scene) == [-32602])

      await scene.kill("n3")
      try await scene.agree(["n1", "n2"])
      #expect(try await submit([job("a", on: "r1", scene)], scene) == [0])
      try await scene.start("n3")
      #expect(try await scene.call("n1", "job.result", ["d"], timeout: .seconds(120)) == ["success": ""])
      #expect(try String(contentsOfFile: scene.runs, encoding: .utf8) == "a\nb\nc\nd\n")
    }
  }

  @Test func `a rollback does not delete a job of the same id at another owner`() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start(["n1", "n2"])
      for number in 1...2 { try await scene.register("r\(number)", at: "n\(number)") }
      try await scene.create("a", on: "r1", "true", at: "n1")
      let jobs = await [job("a", on: "r2", scene), job("x", on: "r1", executor: "unknown", scene)]
      #expect(try await submit(jobs, scene) == [-32004, -32602])
      #expect(try await scene.call("n2", "job.get", ["a"])["runner"] == "r1")
    }
  }
}

import JSONRPC
import JobStoreConformance
import SupervisorClient
import Testing

@Suite(.timeLimit(.minutes(5)))
struct UniqueStartTests {
  private func job(_ id: String, key: String) -> JSON {
    [
      "id": .string(id), "runner": "r", "executor": "echo", "payload": "x", "caller_id": "c", "context_id": "c",
      "timeout": 60, "env_vars": [:], "created_at": "", "updated_at": "", "run_at": "2090-01-01T00:00:00Z",
      "unique": ["key": .string(key), "while": ["queued", "running"]],
    ]
  }

  /// Returns the error code of each job, or 0.
  private func codes(_ scene: ClusterScene, _ method: String, _ fields: JSONObject) async throws -> [Int64] {
    let outcomes = try await scene.admin(method, fields, at: "n1").arrayValue ?? []
    return outcomes.map { $0["error"]?["code"]?.intValue ?? 0 }
  }

  private func count(_ scene: ClusterScene, _ status: JSON) async throws -> Int? {
    try await scene.admin("jobs.query", ["status": status], at: "n1")["jobs"]?.arrayValue?.count
  }

  @Test(arguments: [false, true])
  func `a key that created jobs do not hold admits one job to the queue`(isShared: Bool) async throws {
    try await ClusterScene.run(store: ClusterScene.store(isShared: isShared)) { scene async throws in
      try await scene.start(["n1"])
      try await scene.register("r", at: "n1")
      let jobs = JSON.array((0..<5).map { job("a\($0)", key: "a") })
      let atomic = try await codes(scene, "jobs.submit", ["jobs": jobs, "atomic": true])
      #expect(atomic == [-32602, -32004, -32004, -32004, -32004])
      #expect(try await count(scene, "queued") == 0)

      let oneWinner: [Int64] = [-32004, -32004, -32004, -32004, 0]
      let racing = try await concurrently(5) { number in
        try await codes(scene, "jobs.submit", ["jobs": [job("b\(number)", key: "b")], "atomic": true])[0]
      }
      #expect(racing.sorted() == oneWinner)
      #expect(try await count(scene, "created") == 0)

      _ = try await codes(scene, "jobs.submit", ["jobs": jobs, "start": false])
      let started = try await codes(scene, "jobs.start", ["ids": ["a0", "a1", "a2", "a3", "a4"]])
      #expect(started.sorted() == oneWinner)
      let repeated = try await codes(scene, "jobs.submit", ["jobs": jobs])
      #expect(repeated == started)
      #expect(try await count(scene, "queued") == 2)
    }
  }
}

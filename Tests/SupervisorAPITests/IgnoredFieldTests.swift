import JSONRPC
import Testing

@Suite(.timeLimit(.minutes(5))) struct IgnoredFieldTests {
  @Test func `misspelled and misplaced job options are reported, and a dry run deletes nothing`() async throws {
    try await TestNode.run { node async throws in
      let typo = job("j", executor: "echo").with("afer", value: ["x"]).with("priority", value: 1)
      let calls: [(JSON, JSON, String)] = [
        ("job.run", ["job": typo, "run_at": "2090-01-01T00:00:00Z"], "run_at, afer"),
        ("jobs.submit", ["jobs": [job("k", executor: "echo").with("status", value: "failed")]], "status"),
      ]
      for (method, params, ignored) in calls {
        let request: JSON = [
          "jsonrpc": "2.0", "id": 1, "method": method, "params": params.with("secret", value: .string(Key.user)),
        ]
        #expect(try await node.post(request.text).headers["hero-ignored"] == ignored)
      }
      #expect(try await node.error("job.delete", node.secret(job: "j").with("dry_run", value: true)).code == -32602)
      #expect(try await node.status("j") == "completed")
    }
  }
}

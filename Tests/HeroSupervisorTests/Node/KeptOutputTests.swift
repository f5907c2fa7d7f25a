import Foundation
import JSONRPC
import PostgresServer
import Testing

@testable import SQLiteJobStore

/// What jobs wrote outlives the node on which they ran.
@Suite("Output of a killed node", .serialized, .timeLimit(.minutes(5)))
struct KeptOutputTests {
  @Test(arguments: [false, true])
  func `is read by its attempt, once the job has run again`(isShared: Bool) async throws {
    if isShared, !PostgresServer.isInstalled { return }
    let url = isShared ? try PostgresServer.shared.get().makeDatabase() : ""
    let store = isShared ? ClusterScene.store(url: url) : #"{"sqlite": {}}"#
    try await ClusterScene.run(store: store) { scene async throws in
      try await scene.start(isShared ? ["n1", "n2"] : ["n1"])
      try await scene.register("r", at: "n1")
      let payload = "if [ -e $RUNS.gate ]; then echo second; else echo first; echo why >&2; sleep 600; fi"
      try await scene.start(job: "j", on: "r", payload, at: "n1")
      // The two streams may be stored in separate pieces.
      let query = "SELECT count(*) FROM pieces a, pieces b WHERE length(a.stdout) > 0 AND length(b.stderr) > 0"
      try await scene.eventually("its output is in the store") {
        if isShared {
          let database = url.split(separator: "/").last!.split(separator: "?").first!
          return try PostgresServer.shared.get().sql(
            query.replacing("pieces", with: "hero_pieces"), database: String(database))
            != "0"
        }
        let file = try Database(path: "\(scene.dataDirectory("n1"))/jobs.db")
        return try file.int(query) ?? 0 > 0
      }
      _ = scene.write("", to: "runs.gate")
      await scene.kill("n1")
      let node = isShared ? "n2" : "n1"
      if !isShared { try await scene.start("n1") }
      #expect(try await scene.call(node, "job.result", ["j"], timeout: .seconds(100)) == ["success": "second\n"])
      for (attempt, stream, text) in [(1, "stdout", "first\n"), (1, "stderr", "why\n"), (2, "stdout", "second\n")] {
        let logs = try await scene.call(
          node, "job.logs", ["params": ["job_id": "j", "stream": .string(stream), "attempt": .int(Int64(attempt))]])
        #expect(
          logs["data"] == .string(text) && logs["eof"] == true && logs["attempt"] == .int(Int64(attempt)), "\(logs)")
      }
    }
  }
}

import EventLoop
import Glibc
import SupervisorClient
import TestKit
import Testing

@Suite("Metrics for Prometheus", .timeLimit(.minutes(5)))
struct PrometheusTests {
  private static let promtool = "/usr/bin/promtool"

  @Test(
    "its own tool has nothing to say against what a node of a cluster shows",
    .enabled(if: access(promtool, X_OK) == 0, "there is no promtool; make test-integration installs it"))
  func check() async throws {
    let node = try CommandLineTool(["node", "--api", "127.0.0.1:0", "--cluster", "127.0.0.1:0", "--name", "n1"])
    try node.start()
    let endpoint = try await node.endpoint()
    let loop = try EventLoop()
    loop.start()
    let client = SupervisorClient(endpoints: [try Endpoint(parsing: "unix:\(node.directoryPath)/api.sock")], loop: loop)
    let page = try await client.get("/metrics", timeout: .seconds(60))
    await client.close()
    await loop.stop()
    #expect(page.status == 200, "\(endpoint)")
    let tool = try CommandLineTool(
      ["check", "metrics"], program: Self.promtool, input: String(decoding: page.body, as: UTF8.self))
    try tool.start()
    let outcome = await tool.outcome()
    #expect(outcome.status == 0 && outcome.output == "" && outcome.error == "", "\(outcome)")
    node.terminate()
    _ = await node.outcome()
  }
}

import Foundation
import JSONRPC
import Testing

// The command line at nodes that hang, or that the network is silent about, which look the same: nothing is refused.

@Suite("The command line, when a node hangs,", .serialized, .timeLimit(.minutes(10)))
struct HungNodeTests {
  private func tool(_ words: [String], at endpoints: [String], _ scene: ClusterScene) throws -> CommandLineTool {
    let tool = try CommandLineTool(
      words + endpoints.flatMap { ["--endpoint", $0] }, environment: ["HERO_SECRET": scene.secret])
    try tool.start()
    return tool
  }

  /// - Parameter isHeard: whether what the node sends still arrives.
  private func check(
    _ scene: ClusterScene, isHeard: Bool = false, silence: () async throws -> Void
  ) async throws {
    try await scene.start(["n1", "n2"])
    try await scene.register("r", at: "n2")
    let endpoints = await [scene.endpoints["n1"]!, scene.endpoints["n2"]!]
    let gate = "\(scene.runs).gate"
    let job = try tool(
      ["job", "run", "-r", "r", "--id", "j1", "until [ -e \(gate) ]; do sleep 0.02; done; echo done"], at: endpoints,
      scene)
    try await scene.eventually("it runs") {
      try await scene.call("n2", "job.status", ["j1"])["status"] == "running"
    }
    try await silence()
    _ = scene.write("", to: "runs.gate")
    let list = try tool(["runner", "list", "-q"], at: endpoints, scene)
    let (listed, ran) = (await list.outcome(), await job.outcome())
    #expect(listed.status == 0 && listed.output == "r\n", "\(listed)")
    #expect(
      listed.error == "warning: \(endpoints[0]) has not responded for 5.0 seconds, trying \(endpoints[1])\n",
      "\(listed)")
    #expect(ran.status == 0 && ran.output == "done\n", "\(ran)")
    let warning = "warning: no response from \(endpoints[0]) within 10.0 seconds; waiting for job j1 by its id\n"
    // A node that delivered the result is asked for the job's stderr too, unless that has been streamed to its end.
    #expect((isHeard ? ["", listed.error] : [warning]).contains(ran.error), "\(ran)")
  }

  @Test("reads at the next one, and goes on to wait for a job there", arguments: [false, true])
  func stopped(isShared: Bool) async throws {
    let store = try ClusterScene.store(isShared: isShared, leaseSeconds: 15)
    try await ClusterScene.run(profile: "lan", store: store) { scene async throws in
      try await check(scene) { await scene.pause("n1") }
    }
  }

  @Test("does so as well when a firewall drops what the node sends", .needsNetworks)
  func unheard() async throws {
    let network = await TestNetwork.make(["n1", "n2"])
    try await ClusterScene.run(profile: "lan", network: network) { scene async throws in
      try await check(scene) { await network.aside { $0.silence("n1", incoming: false) } }
    }
  }

  @Test("does so as well when a firewall drops what is sent to the node", .needsNetworks)
  func unreached() async throws {
    let network = await TestNetwork.make(["n1", "n2"])
    try await ClusterScene.run(profile: "lan", network: network) { scene async throws in
      try await check(scene, isHeard: true) { await network.aside { $0.silence("n1", incoming: true) } }
    }
  }

  @Test("follows a job of a shared store over the death of its node, to the peer that runs it again")
  func killedOwnerOfSharedStore() async throws {
    try await ClusterScene.run(store: try ClusterScene.store(isShared: true)) { scene async throws in
      try await scene.start(["n1", "n2"])
      try await scene.register("r", at: "n2")
      let payload = "echo $HERO_NODE | tee -a \(scene.runs); [ $HERO_NODE = n1 ] || sleep 600"
      let endpoints = await [scene.endpoints["n2"]!, scene.endpoints["n1"]!]
      let job = try tool(["job", "run", "-r", "r", "--id", "j1", payload], at: endpoints, scene)
      try await scene.eventually("it runs") { scene.countRuns() == ["n2": 1] }
      await scene.kill("n2")
      let ran = await job.outcome()
      #expect(ran.status == 0 && ran.output.hasSuffix("n1\n") && ran.error.contains("waiting for job j1"), "\(ran)")
      #expect(scene.countRuns() == ["n1": 1, "n2": 1])
    }
  }

  @Test("follows a job over the death of the node that had it, until that is back")
  func killedOwner() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start(["n1", "n2"])
      try await scene.register("r", at: "n2")
      let endpoints = await [scene.endpoints["n2"]!, scene.endpoints["n1"]!]
      let payload = "echo $HERO_JOB_ID >>\(scene.runs); until [ -e \(scene.runs).gate ]; do sleep 0.02; done; echo done"
      let job = try tool(["job", "run", "-r", "r", "--id", "j1", payload], at: endpoints, scene)
      try await scene.eventually("it runs") { scene.countRuns() == ["j1": 1] }
      await scene.kill("n2")
      #expect(await job.said("waiting for job j1 until its node is back"))
      _ = scene.write("", to: "runs.gate")
      try await scene.start("n2", atNewPort: true)
      let ran = await job.outcome()
      #expect(ran.status == 0 && ran.output == "done\n", "\(ran)")
      // On loss it is queued again; it never ran at the new owner beside that.
      let status = try await scene.call("n1", "job.status", ["j1"])
      #expect(status["status"] == "completed" && scene.countRuns() == ["j1": 2], "\(status.text)")
    }
  }
}

import Foundation
import JSONRPC
import SupervisorClient
import TestKit
import Testing

/// Clients that send jobs to whichever node is there, while nodes and networks fail, and what they were told.
actor ChaosClients: ChaosWorkers {
  private let scene: ClusterScene
  private let runners: [String]
  private let chaos = Chaos.current
  private var told: [String: JSON] = [:]
  private var refusals = 0
  private var isStopped = false
  /// The number of each client's last job.
  private var numbers: [Int: Int] = [:]

  init(_ scene: ClusterScene, runners: [String]) {
    self.scene = scene
    self.runners = runners
  }

  var answered: Int { told.count }

  func begin() { isStopped = false }
  func stop() { isStopped = true }

  /// Runs one job after another at random nodes until `stop`.
  func work(client: Int, minute: Int) async {
    var dice = chaos.generator("client \(client) in minute \(minute)")
    while !isStopped {
      let number = numbers[client, default: 0] + 1
      numbers[client] = number
      let id = "c\(client)-\(number)"
      let runner = runners.randomElement(using: &dice)!
      let payload = "echo $HERO_JOB_ID >>$RUNS; sleep 0.0\(Int.random(in: 0...3, using: &dice)); echo done"
      let choice = dice.next()
      let running = await scene.running
      guard !running.isEmpty else {
        try? await scene.loop.sleep(for: .milliseconds(20))
        continue
      }
      let node = running[Int(choice % UInt64(running.count))]
      chaos.note("\(id) is sent to \(runner) at \(node)")
      do throws(ClientError) {
        let answer = try await scene.run(id, on: runner, payload, at: node)
        told[id] = answer
        chaos.note("\(id) has the answer \(answer.text)")
      } catch {
        // Whether it was carried out is not known; it is not asked for again.
        refusals += 1
        chaos.note("\(id) has no answer: \(error)")
        try? await scene.loop.sleep(for: .milliseconds(20))
      }
    }
  }

  /// After everything has healed: what was told is true, everything that was begun has ended, and nothing ran more often
  /// than its attempts say.
  func check(_ names: [String]) async throws {
    let scene = self.scene
    var found: [String: JSON] = [:]
    var cursor: JSON?
    repeat {
      var query: JSONObject = ["limit": 500, "view": "full"]
      query["cursor"] = cursor
      let page = try await scene.call(names[1], "jobs.query", ["params": .object(query)])
      for job in page["jobs"]?.arrayValue ?? [] where job["runner"] != .string(ChaosMinutes.cacheFiller) {
        let id = job["id"]?.stringValue ?? ""
        if let other = found[id] { Issue.record("two final states: \(job.text) and \(other.text)") }
        found[id] = job
      }
      cursor = page["next"]
    } while cursor != .null
    let runs = scene.countRuns()
    for (id, answer) in told {
      guard let job = found[id] else {
        Issue.record("\(id) was answered and is lost")
        continue
      }
      if job["result"] != answer { Issue.record("\(id) had the answer \(answer.text): \(job.text)") }
    }
    for (id, count) in runs {
      let attempts = Int(found[id]?["attempt"]?.intValue ?? 0)
      if count > attempts { Issue.record("\(id) ran \(count) times: \(found[id]?.text ?? "-")") }
    }
    for (id, job) in found where job["status"] == "completed" && runs[id] == nil {
      Issue.record("\(id) did not run: \(job.text)")
    }
    chaos.note("end: \(scene.countRuns())")
    print("\(told.count) jobs answered, \(refusals) not, \(found.count) recorded, \(runs.values.reduce(0, +)) runs")
  }
}

@Suite("A cluster under clients", .serialized, .timeLimit(.minutes(120)))
struct ClusterChaosTests {
  private let names = ["n1", "n2", "n3", "n4", "n5"]

  /// Runs a script of disturbances while clients send jobs, a minute after the other.
  private func whileWorking(
    _ surroundings: Surroundings? = nil, network: TestNetwork? = nil,
    _ script:
      @escaping @Sendable (
        ClusterScene, _ survivor: String?, inout SplitMix, _ end: ContinuousClock.Instant
      ) async throws -> Void
  ) async throws {
    try await ClusterScene.run(profile: "lan", network: network, surroundings: surroundings) { scene async throws in
      try await scene.start(names)
      let runners = names.map { "runner-\($0)" }
      for (runner, name) in zip(runners, names) { try await scene.register(runner, at: name) }
      let spread: JSONObject = ["name": .string(runners[0]), "workers": "cluster", "lease_seconds": 5]
      _ = try await scene.admin("runner.update", spread, at: names[0])
      let clients = ChaosClients(scene, runners: runners)
      let minutes = ChaosMinutes(scene, names)
      // A busy machine needs more time to run enough jobs for the check to mean something.
      for _ in 0..<3 {
        try await minutes.run(clients: 4, clients, surroundings: surroundings) { dice, end async throws in
          try await script(scene, minutes.survivor, &dice, end)
        }
        if await clients.answered > 50 { break }
      }
      try await clients.check(names)
      #expect(await clients.answered > 50)
    }
  }

  @Test(
    "loses and repeats nothing while nodes are killed, stopped and paused, clocks leap, and names and links fail",
    .chaos)
  func nodes() async throws {
    let chaos = Chaos.current
    try await Surroundings.with(names) { surroundings async throws in
      try await whileWorking(surroundings) { scene, survivor, dice, end async throws in
        var down: [String] = []
        while ContinuousClock.now < end {
          try await scene.loop.sleep(for: .milliseconds(Int64.random(in: 50...600, using: &dice)))
          if down.count == 2 || (!down.isEmpty && Int.random(in: 0..<3, using: &dice) == 0) {
            let (name, atNewPort) = (down.removeFirst(), Bool.random(using: &dice))
            chaos.note("\(name) is started\(atNewPort ? " at a new port" : "")")
            try await scene.start(name, atNewPort: atNewPort)
            chaos.note("\(name) is ready")
            continue
          }
          let running = await scene.running
          let victim = running.filter { $0 != survivor }.randomElement(using: &dice)!
          switch Int.random(in: 0..<7, using: &dice) {
          case 0...1:
            chaos.note("\(victim) is killed")
            await scene.kill(victim)
            down.append(victim)
          case 2:
            chaos.note("\(victim) is stopped")
            #expect(await scene.terminate(victim) == 0)
            chaos.note("\(victim) has stopped")
            down.append(victim)
          case 3:
            let (name, pause) = (running.randomElement(using: &dice)!, Int64.random(in: 100...3000, using: &dice))
            chaos.note("\(name) is paused for \(pause) ms")
            await scene.pause(name)
            try await scene.loop.sleep(for: .milliseconds(pause))
            await scene.resume(name)
            chaos.note("\(name) goes on")
          default: await surroundings.disturb(&dice, chaos)
          }
        }
        for name in down { try await scene.start(name) }
      }
    }
  }

  @Test(
    "loses and repeats nothing while the network splits, is deaf in one direction, and loses every fifth packet",
    .chaos, .needsNetworks)
  func network() async throws {
    let network = await TestNetwork.make(names)
    let chaos = Chaos.current
    try await whileWorking(network: network) { scene, _, _, _ async throws in
      try await scene.loop.sleep(for: .seconds(1))
      chaos.note("n1 and n2 are cut off")
      await network.aside { $0.partition(["n1", "n2"], ["n3", "n4", "n5"]) }
      try await scene.sees("n1", ["n3": "failed", "n4": "failed", "n5": "failed"])
      try await scene.sees("n5", ["n1": "failed", "n2": "failed"])
      // Only the majority takes runners over.
      let before = try await scene.owners("n1")
      try await scene.agree(["n3", "n4", "n5"])
      #expect(try await scene.owners("n1") == before)
      try await scene.loop.sleep(for: .seconds(1))
      await network.aside { $0.heal() }
      chaos.note("the network is whole")
      let all = Dictionary(uniqueKeysWithValues: names.map { ($0, "alive") })
      for name in names { try await scene.sees(name, all) }

      chaos.note("n4 is deaf for n2")
      await network.aside { $0.cut(from: "n2", to: "n4") }
      try await scene.loop.sleep(for: .seconds(5))
      // The others vouch for both.
      for name in ["n1", "n3", "n5"] { try await scene.sees(name, ["n2": "alive", "n4": "alive"]) }
      await network.aside { $0.heal() }

      chaos.note("every fifth packet is lost")
      await network.aside { $0.lose(percent: 20) }
      try await scene.loop.sleep(for: .seconds(10))
      for name in names {
        let log = await scene.log(name)
        print(name, log.split(separator: "\n").filter { $0.contains("member failed") }.count)
      }
      await network.aside { $0.heal() }
    }
  }

  @Test(
    "notices that a host is silent",
    .needsNetworks)
  func silentHost() async throws {
    let network = await TestNetwork.make(names)
    try await ClusterScene.run(profile: "lan", network: network) { scene async throws in
      try await scene.start(names)
      let others = ["n1", "n2", "n4", "n5"]
      await network.aside { $0.partition(["n3"], others) }
      let start = ContinuousClock.now
      for name in others { try await scene.sees(name, ["n3": "failed"]) }
      print("a silent host was failed everywhere after \(ContinuousClock.now - start)")
    }
  }
}

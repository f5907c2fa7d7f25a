import Foundation
import JSONRPC
import PostgresServer
import SupervisorClient
import Testing

// Nodes that stand still, as a virtual machine that is moved: their peers take over, and then they go on where they were.
// HERO_PAUSE_ROUNDS is how often (3 by itself, 1 with a shared store), HERO_PAUSE_SECONDS how long a node stands still at
// most (6 by itself; with a shared store once for longer than a lease of 3 s).

@Suite("A cluster whose nodes stand still", .timeLimit(.minutes(60)))
struct PauseTests {
  private let names = ["n1", "n2", "n3"]
  private static let environment = ProcessInfo.processInfo.environment
  private let rounds = environment["HERO_PAUSE_ROUNDS"].flatMap(Int.init)
  /// In milliseconds.
  private let pauses = environment["HERO_PAUSE_SECONDS"].flatMap(Int64.init).map { 1000...(1000 * $0) }

  private func payload(_ seconds: Double) -> String {
    "echo $HERO_JOB_ID begins at $HERO_NODE >>$RUNS; sleep \(seconds); echo $HERO_JOB_ID ends at $HERO_NODE >>$RUNS; echo done"
  }

  @Test("runs what waited in order, once, and not beside what the node that stood still was running", .chaos)
  func embeddedPauses() async throws {
    try await ClusterScene.run(profile: "lan") { scene async throws in
      try await scene.start(names)
      var dice = Chaos.current.generator("pauses")
      for round in 0..<(rounds ?? 3) {
        let ids = try await self.round(round, scene, &dice, pauses ?? 1000...6000)
        for id in ids {
          let job = try await told(id, scene)
          #expect(job["result"] == ["success": "done\n"] && job["attempt"] == 1, "\(job.text)")
        }
        let lines = lines(of: round, scene)
        let steps = lines.map { $0.split(separator: " ").dropLast(2).joined(separator: " ") }
        #expect(steps.filter { !$0.contains("new") } == ids.flatMap { ["\($0) begins", "\($0) ends"] }, "\(lines)")
        for step in Set(steps) where steps.count(where: { $0 == step }) > 1 { Issue.record("\(step) twice: \(lines)") }
      }
    }
  }

  @Test(
    "with a shared store, runs what waited in order, and again only what the node that stood still had to give up",
    .chaos, .enabled(if: PostgresServer.isInstalled, "PostgreSQL's server is not installed"))
  func sharedPauses() async throws {
    let url = try await PostgresServer.aside { try PostgresServer.shared.get().makeDatabase() }
    let store = #"{"postgres": {"url": "\#(url)", "lease_seconds": 3}}"#
    try await ClusterScene.run(profile: "lan", store: store) { scene async throws in
      try await scene.start(names)
      var dice = Chaos.current.generator("pauses")
      for round in 0..<(rounds ?? 1) {
        let ids = try await self.round(round, scene, &dice, pauses ?? 4000...5000, turns: pauses == nil ? 1 : 3)
        var jobs: [(String, JSON)] = []
        for id in ids { jobs.append((id, try await told(id, scene))) }
        let lines = lines(of: round, scene)
        let runs = Runs(of: lines.joined(separator: "\n"))
        for (id, job) in jobs {
          let (attempts, count) = (Int(job["attempt"]?.intValue ?? 0), runs.begins[id]?.count ?? 0)
          // A job that three nodes in turn had to give up has failed.
          let isLost = attempts == 3 && job["result"]?["error"]?.stringValue?.hasPrefix("its node stopped") == true
          #expect(job["result"] == ["success": "done\n"] || isLost, "\(job.text)")
          #expect((1...attempts).contains(count), "\(id) ran \(count) times: \(job.text)")
        }
        for (before, after) in zip(ids, ids.dropFirst()) {
          let (last, first) = (runs.begins[before]?.last ?? .max, runs.begins[after]?.first ?? .min)
          #expect(last < first, "\(after) before \(before): \(lines)")
        }
        let all = Set(runs.begins.keys)
        #expect(runs.overlaps(of: all).isEmpty, "\(lines)")
      }
    }
  }

  /// Has a runner's owner stand still while it runs a job and others wait, and then perhaps those that took over, in so many
  /// turns at most.
  /// - Returns: the jobs, in their order.
  private func round(
    _ round: Int, _ scene: ClusterScene, _ dice: inout some RandomNumberGenerator, _ pauses: ClosedRange<Int64>,
    turns: Int = 3
  ) async throws -> [String] {
    let chaos = Chaos.current
    let (owner, runner) = (names.randomElement(using: &dice)!, "r\(round)")
    try await scene.register(runner, at: owner)
    let ids = ["\(round)-long"] + (0..<5).map { "\(round)-q\($0)" }
    let entry = names.randomElement(using: &dice)!
    for id in ids {
      try await scene.start(job: id, on: runner, payload(id.hasSuffix("long") ? 4 : 0.1), at: entry)
    }
    var victims = [owner]
    // The one that took over, or will receive, stands still as well, or the owner once more.
    for _ in 1..<Int.random(in: 1...turns, using: &dice) { victims.append(names.randomElement(using: &dice)!) }
    for (turn, victim) in victims.enumerated() {
      let pause = Int64.random(in: pauses, using: &dice)
      chaos.note("\(round): \(victim) of \(owner)'s stands still for \(pause) ms")
      await scene.pause(victim)
      let others = names.filter { $0 != victim }
      let other = others.randomElement(using: &dice)!
      async let sent: Void = {
        // Whoever owns the runner by then takes it, if anybody does; its result is not asked for.
        do {
          try await scene.create("\(round)-new\(turn)", on: runner, payload(0.1), at: other)
          try await scene.start("\(round)-new\(turn)", at: other)
        } catch { chaos.note("\(round)-new\(turn) is refused: \(error)") }
      }()
      try await scene.loop.sleep(for: .milliseconds(pause))
      await scene.resume(victim)
      await sent
      try await scene.loop.sleep(for: .milliseconds(Int64.random(in: 0...1500, using: &dice)))
    }
    try await scene.agree(names)
    return ids
  }

  /// A job that has ended, as the store has it; every node answers its result.
  private func told(_ id: String, _ scene: ClusterScene) async throws -> JSON {
    let runner = "r\(id.prefix { $0 != "-" })"
    var answers: [JSON] = []
    for name in names {
      try await scene.eventually("the result of \(id) at \(name)") {
        try await scene.call(name, "job.result", [.string(id)]) != .null
      }
      answers.append(try await scene.call(name, "job.result", [.string(id)]))
    }
    let page = try await scene.call(names[0], "jobs.query", ["params": ["runner": .string(runner), "view": "full"]])
    let found = page["jobs"]?.arrayValue?.filter { $0["id"]?.stringValue == id } ?? []
    #expect(found.count == 1, "\(id): \(found.map(\.text))")
    #expect(answers.allSatisfy { $0 == found.first?["result"] }, "\(id): \(answers.map(\.text))")
    return found.first ?? .null
  }

  /// What the jobs of a round noted themselves.
  private func lines(of round: Int, _ scene: ClusterScene) -> [String] {
    let text = (try? String(contentsOfFile: scene.runs, encoding: .utf8)) ?? ""
    return text.split(separator: "\n").map(String.init).filter { $0.hasPrefix("\(round)-") }
  }
}

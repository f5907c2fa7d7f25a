import Foundation
import JSONRPC
import PostgresServer
import SupervisorClient
import Synchronization
import TestKit
import Testing

// A history of everything that clients asked and were told, and of every execution, while nodes are killed and paused and
// the database is restarted, killed, locked and cut off; checked at the end against what the database says.

/// One client's call and what came of it.
private struct Call {
  let job: String
  /// Its place among the calls of one client for one runner.
  let place: Int
  let client: Int
  let runner: String
  var answer: JSON?
}

/// Clients that hand jobs over at random nodes and wait for their end at others, repeating what was not answered.
private actor History: ChaosWorkers {
  private let scene: ClusterScene
  private let runners: [String]
  private let chaos = Chaos.current
  private(set) var calls: [String: Call] = [:]
  private(set) var repetitions = 0
  private var isStopped = false
  /// The number of each client's last job.
  private var numbers: [Int: Int] = [:]

  init(_ scene: ClusterScene, runners: [String]) {
    self.scene = scene
    self.runners = runners
  }

  func begin() { isStopped = false }
  func stop() { isStopped = true }

  /// Three jobs after another until `stop`: each created at one node, started at another, and, once all three are in line,
  /// waited for at a third. A call that fails is made again elsewhere, with the same id.
  func work(client: Int, minute: Int) async {
    var dice = chaos.generator("client \(client) in minute \(minute)")
    while !isStopped {
      let number = numbers[client, default: 0]
      let runner = runners[client % runners.count]
      let ids = (1...3).map { "c\(client)-\(number + $0)" }
      numbers[client] = number + ids.count
      for (place, id) in ids.enumerated() {
        calls[id] = Call(job: id, place: number + place + 1, client: client, runner: runner)
        let payload = """
          echo "$HERO_JOB_ID begins at $HERO_NODE" >>$RUNS; sleep 0.0\(Int.random(in: 0...3, using: &dice))
          echo "$HERO_JOB_ID ends at $HERO_NODE" >>$RUNS; echo done-$HERO_JOB_ID
          """
        await insist("\(id) is created", &dice) { node in
          try await self.scene.create(id, on: runner, payload, at: node)
        }
        await insist("\(id) is started", &dice) { node in
          do { try await self.scene.start(id, at: node) } catch let error as ClientError where error.code == -32003 {
            // Ended already: the start that was not answered was done.
          }
        }
      }
      for id in ids {
        await insist("\(id) has ended", &dice) { node in
          let answer = try await self.scene.call(node, "job.result", [.string(id)], timeout: .seconds(10))
          await self.note(id, answer)
        }
      }
    }
  }

  private func note(_ id: String, _ answer: JSON) { calls[id]!.answer = answer }

  /// Until it is answered, or the test ends.
  private func insist(
    _ what: String, _ dice: inout SplitMix, _ body: @escaping @Sendable (String) async throws -> Void
  ) async {
    while !isStopped {
      let choice = dice.next()
      let running = await scene.running
      if !running.isEmpty {
        let node = running[Int(choice % UInt64(running.count))]
        do {
          try await body(node)
          return chaos.note("\(what), says \(node)")
        } catch { chaos.note("not yet: \(what), says \(node): \(error)") }
      }
      repetitions += 1
      try? await scene.loop.sleep(for: .milliseconds(30))
    }
  }

  /// What must hold of every job, by what the cluster says now and what the jobs themselves wrote.
  func check(at node: String) async throws {
    var found: [String: JSON] = [:]
    var cursor: JSON?
    repeat {
      var query: JSONObject = ["limit": 500, "view": "full"]
      query["cursor"] = cursor
      let page = try await scene.call(node, "jobs.query", ["params": .object(query)])
      for job in page["jobs"]?.arrayValue ?? [] {
        let id = job["id"]?.stringValue ?? ""
        if found[id] != nil { Issue.record("listed twice: \(job.text)") }
        found[id] = job
      }
      cursor = page["next"]
    } while cursor != .null
    let runs = Runs(of: (try? String(contentsOfFile: scene.runs, encoding: .utf8)) ?? "")
    for line in runs.lines { chaos.note("ran: \(line)") }

    var acknowledged = 0
    var repeated = 0
    for call in calls.values {
      guard let answer = call.answer else { continue }
      acknowledged += 1
      guard let job = found[call.job] else {
        Issue.record("\(call.job) was answered and is lost")
        continue
      }
      // One final result, the one that was told.
      if job["result"] != answer { Issue.record("\(call.job) had the answer \(answer.text): \(job.text)") }
      let attempts = Int(job["attempt"]?.intValue ?? 0)
      let count = runs.begins[call.job]?.count ?? 0
      // It ran, and more than once only where its attempts say so.
      if job["status"] == "completed", count == 0 { Issue.record("\(call.job) did not run: \(job.text)") }
      if count > attempts { Issue.record("\(call.job) ran \(count) times: \(job.text)") }
      if attempts > 1 { repeated += 1 }
      if answer["success"] != nil, answer != ["success": .string("done-\(call.job)\n")] {
        Issue.record("\(call.job) has another's result: \(answer.text)")
      }
    }
    // Order of a queue at concurrency 1: all of a job whose start was answered before that of another was asked for comes
    // before the other begins, and no two runs of one runner overlap.
    for call in calls.values where call.answer != nil {
      guard let before = calls["c\(call.client)-\(call.place - 1)"], let mine = runs.begins[call.job]?.first,
        let other = runs.begins[before.job]?.last
      else { continue }
      if other > mine { Issue.record("\(call.job) ran before \(before.job)") }
    }
    for runner in runners {
      let ids = Set(calls.values.filter { $0.runner == runner }.map(\.job))
      for overlap in runs.overlaps(of: ids) { Issue.record("on \(runner) at concurrency 1: \(overlap)") }
    }
    print(
      "\(acknowledged) jobs answered, \(repetitions) calls repeated, \(repeated) jobs with more attempts, \(runs.begins.values.reduce(0) { $0 + $1.count }) runs"
    )
    #expect(acknowledged > 50)
  }
}

/// What the jobs themselves wrote: when each began and, unless it was killed, ended.
struct Runs {
  let lines: [Substring]
  /// The lines in which each job began.
  private(set) var begins: [String: [Int]] = [:]

  init(of text: String) {
    lines = text.split(separator: "\n")
    for (place, line) in lines.enumerated() where line.contains(" begins ") {
      begins[Self.job(line), default: []].append(place)
    }
  }

  private static func job(_ line: Substring) -> String { String(line.prefix { $0 != " " }) }

  /// Jobs of one runner that began between the beginning and the end of another; one that was killed ended nowhere.
  func overlaps(of jobs: Set<String>) -> [String] {
    var overlaps: [String] = []
    // Runs that have begun, in order; the next line of the same node and job tells how one went on.
    var begun: [(job: String, node: Substring, others: [String])] = []
    for line in lines {
      let (job, node) = (Self.job(line), line.split(separator: " ").last ?? "")
      guard jobs.contains(job) else { continue }
      if line.contains(" begins ") {
        for place in begun.indices { begun[place].others.append(job) }
        begun.removeAll { $0.job == job && $0.node == node }
        begun.append((job, node, []))
      } else if let place = begun.firstIndex(where: { $0.job == job && $0.node == node }) {
        let run = begun.remove(at: place)
        if !run.others.isEmpty { overlaps.append("\(job) ended at \(node) after \(run.others) had begun") }
      }
    }
    return overlaps
  }
}

@Suite(
  "A shared store under clients", .serialized, .timeLimit(.minutes(120)),
  .enabled(if: PostgresServer.isInstalled, "PostgreSQL's server is not installed"))
struct SharedStoreChaosTests {
  private let names = ["n1", "n2", "n3"]

  @Test(
    "every acknowledged job has one result, runs in order and runs again only by attempt, whatever happens to nodes and database",
    .chaos)
  func history() async throws {
    let server = try PostgresServer(settings: ["listen_addresses = '*'"])
    defer { server.remove() }
    let url = try server.makeDatabase()
    try await Surroundings.with(names) { surroundings async throws in
      let reached = surroundings.network.map { url.replacing("127.0.0.1", with: $0.host) } ?? url
      let store = #"{"postgres": {"url": "\#(reached)", "lease_seconds": 5}}"#
      try await ClusterScene.run(profile: "lan", surroundings: surroundings, store: store) { scene async throws in
        try await scene.start(names)
        let runners = (0..<4).map { "runner-\($0)" }
        for (place, runner) in runners.enumerated() { try await scene.register(runner, at: names[place % 3]) }
        let history = History(scene, runners: runners)
        let minutes = ChaosMinutes(scene, names)
        let disturber = Disturber(
          scene: scene, names: names, survivor: minutes.survivor, surroundings: surroundings, server: server,
          database: String(url.split(separator: "/").last!))
        try await minutes.run(clients: 6, history, surroundings: surroundings) { dice, end async throws in
          try await disturber.disturb(&dice, until: end)
        }
        try await history.check(at: "n2")
      }
    }
  }
}

/// What happens to the nodes of a shared store, and to their database.
private struct Disturber {
  let scene: ClusterScene
  let names: [String]
  let survivor: String?
  let surroundings: Surroundings
  let server: PostgresServer
  let database: String
  private let chaos = Chaos.current

  func disturb(_ dice: inout SplitMix, until end: ContinuousClock.Instant) async throws {
    var down: [String] = []
    var locks: [Task<Void, Never>] = []
    while ContinuousClock.now < end {
      try await pause(200...1500, &dice)
      if down.count == 2 || (!down.isEmpty && Bool.random(using: &dice)) {
        let isAtNewPort = Bool.random(using: &dice)
        chaos.note("\(down[0]) is started\(isAtNewPort ? " at a new port" : "")")
        try await scene.start(down.removeFirst(), atNewPort: isAtNewPort)
        continue
      }
      let running = names.filter { !down.contains($0) }
      let name = running.randomElement(using: &dice)!
      switch Int.random(in: 0..<16, using: &dice) {
      case 0...2 where name != survivor:
        chaos.note("\(name) is killed")
        await scene.kill(name)
        down.append(name)
      case 3 where name != survivor:
        chaos.note("\(name) is told to stop")
        #expect(await scene.terminate(name) == 0)
        down.append(name)
      case 0...4:
        // Sometimes for longer than its lease.
        chaos.note("\(name) is paused")
        await scene.pause(name)
        try await pause(100...8000, &dice)
        chaos.note("\(name) goes on")
        await scene.resume(name)
      case 5...7: try await disturbServer(&dice)
      case 8: locks.append(lock(&dice))
      case 9:
        chaos.note("\(name) hears nothing of the database")
        await surroundings.network?.aside { [server] in $0.cut(fromPort: server.port, to: name) }
        try await pause(100...8000, &dice)
        // Else a node that is started next may wait for the database in vain.
        chaos.note("the network is whole")
        await surroundings.network?.aside { $0.heal() }
      case 10...13: await surroundings.disturb(&dice, chaos)
      default:
        let runner = "runner-\(Int.random(in: 0..<4, using: &dice))"
        chaos.note("\(runner) is moved to \(name)")
        _ = try? await scene.admin("runner.move", ["name": .string(runner), "node": .string(name)], at: name)
      }
    }
    for lock in locks { await lock.value }
    for name in down { try await scene.start(name) }
  }

  private func pause(_ milliseconds: ClosedRange<Int64>, _ dice: inout SplitMix) async throws {
    try await scene.loop.sleep(for: .milliseconds(Int64.random(in: milliseconds, using: &dice)))
  }

  private func disturbServer(_ dice: inout SplitMix) async throws {
    let server = server
    switch Int.random(in: 0..<3, using: &dice) {
    case 0:
      chaos.note("the database's sessions are ended")
      let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()"
      _ = try await PostgresServer.aside { try server.sql(end) }
    case 1:
      chaos.note("the database is restarted")
      try await PostgresServer.aside { try server.stop() }
      try await pause(0...1500, &dice)
      try await PostgresServer.aside { try server.start() }
    default:
      chaos.note("the database is killed and started")
      try await PostgresServer.aside {
        try server.kill()
        try server.start()
      }
    }
  }

  /// Locks a table for some seconds, as VACUUM FULL or a migration by hand does, while other things happen.
  private func lock(_ dice: inout SplitMix) -> Task<Void, Never> {
    let table = ["hero_jobs", "hero_jobs", "hero_runners", "hero_nodes"].randomElement(using: &dice)!
    let seconds = Double.random(in: 0.5...8, using: &dice)
    return Task { [server, database, chaos] in
      chaos.note("\(table) is locked for \(seconds) s")
      do {
        _ = try await PostgresServer.aside {
          try server.sql(
            "BEGIN; LOCK TABLE \(table) IN ACCESS EXCLUSIVE MODE; SELECT pg_sleep(\(seconds)); COMMIT",
            database: database)
        }
        chaos.note("\(table) is free")
      } catch { chaos.note("the lock of \(table) is gone: \(error)") }
    }
  }
}

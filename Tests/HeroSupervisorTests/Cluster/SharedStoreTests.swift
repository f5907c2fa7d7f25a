import Foundation
import JSONRPC
import PostgresServer
import SupervisorClient
import Testing

/// Nodes as real processes that share a PostgreSQL server: jobs outlive the node on which they were.
@Suite(
  "A cluster with a shared store", .serialized, .timeLimit(.minutes(5)),
  .enabled(if: PostgresServer.isInstalled, "PostgreSQL's server is not installed"))
struct SharedStoreTests {
  private let names = ["n1", "n2", "n3"]

  /// - Parameter body: gets the scene, and the database's URL.
  private func withCluster(
    profile: String = "wan", leaseSeconds: Int = ClusterScene.longLeaseSeconds, runners: String = "[]",
    network: TestNetwork? = nil, server: PostgresServer? = nil,
    _ body: @escaping @Sendable (ClusterScene, PostgresServer) async throws -> Void
  ) async throws {
    let server = try server ?? PostgresServer.shared.get()
    var url = try server.makeDatabase()
    if let network { url = url.replacing("127.0.0.1", with: network.host) }
    let store = ClusterScene.store(url: url, leaseSeconds: leaseSeconds)
    try await ClusterScene.run(runners: runners, profile: profile, network: network, store: store) {
      scene async throws in
      try await body(scene, server)
    }
  }

  @Test("takes runners without a live owner also while it cannot end the lease of another node")
  func leaseThatCannotBeEnded() async throws {
    try await withCluster { scene, server in
      try await scene.start(["n1"])
      let database = try server.sql(
        "SELECT datname FROM pg_stat_activity WHERE application_name LIKE 'hero-supervisor%' LIMIT 1")
      // A sequence is not set back with the transaction that is refused.
      try server.sql(
        """
        CREATE SEQUENCE refusals;
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          PERFORM nextval('refusals');
          RAISE EXCEPTION 'not now';
        END $$;
        CREATE TRIGGER refuse BEFORE UPDATE ON hero_nodes FOR EACH ROW WHEN (NEW.session = 999)
          EXECUTE FUNCTION refuse();
        INSERT INTO hero_nodes (session, name, instance, writer, length, beat)
          VALUES (999, 'silent', 'silent', 0, 0.1, 1);
        """, database: database)
      try await scene.eventually("the lease is tried to be ended") {
        try server.sql("SELECT is_called FROM refusals", database: database) == "t"
      }
      // Its owner has no lease.
      try server.sql("INSERT INTO hero_runners VALUES ('r', 1000, 'r', false, 1, 'gone', 998)", database: database)
      try await scene.eventually("it is taken") { try await scene.owners("n1")["r"] == "n1" }
    }
  }

  @Test("runs what a killed node had queued and running at a peer, in order, while a call waits for its end")
  func takeover() async throws {
    try await withCluster { scene, _ in
      try await scene.start(names)
      try await scene.register("r", at: "n3")
      let gate = scene.runs + ".gate"
      for number in 0..<6 {
        try await scene.start(
          job: "job-\(number)", on: "r",
          "until [ -e \(gate) ]; do sleep 0.02; done; echo $HERO_JOB_ID >>$RUNS; echo $HERO_NODE", at: "n1")
      }
      try await scene.eventually("the first one runs") {
        try await scene.call("n1", "job.status", ["job-0"])["status"] == "running"
      }
      async let last = scene.call("n2", "job.result", ["job-5"])
      async let whole = scene.run("run", on: "r", "echo $HERO_NODE", at: "n1")
      try await scene.eventually("it waits") {
        try await scene.call("n1", "jobs.query", ["params": ["status": "queued"]])["jobs"]?.arrayValue?.count == 6
      }
      let start = ContinuousClock.now
      await scene.kill("n3")
      try await scene.eventually("it runs again") {
        try await scene.call("n1", "jobs.query", ["params": ["status": "running"]])["jobs"]?[0]?["attempt"] == 2
      }
      print("a job of the killed node runs again after \(ContinuousClock.now - start)")
      _ = scene.write("", to: "runs.gate")
      // An adopter starts jobs before its claim reaches the peers.
      try await scene.agree(["n1", "n2"])
      let owner = try await scene.owners("n1")["r"] ?? ""
      #expect(["n1", "n2"].contains(owner))
      #expect(try await last == ["success": .string("\(owner)\n")])
      // The call went to the node that died, and was asked again of the next one.
      #expect(try await whole == ["success": .string("\(owner)\n")])
      for number in 0..<6 {
        let id = JSON.string("job-\(number)")
        #expect(try await scene.call("n2", "job.result", [id]) == ["success": .string("\(owner)\n")])
      }
      let runs = try String(contentsOfFile: scene.runs, encoding: .utf8).split(separator: "\n")
      #expect(runs == (0..<6).map { "job-\($0)" })
      // Nothing of it needs the dead node, and it comes back to a cluster that has forgotten nothing.
      #expect(try await scene.unreachable("n1", "jobs.list") == [])
      try await scene.start("n3")
      try await scene.agree(names)
      #expect(try await scene.owners("n3") == ["r": owner])
    }
  }

  @Test("an adopter starts a backlog that is longer than its window in order, a lost urgent job first")
  func longBacklog() async throws {
    try await withCluster { scene, _ in
      try await scene.start(["n1", "n2"])
      try await scene.register("r", at: "n2")
      _ = try await scene.call("n2", "stop_runner", ["secret": .string(scene.secret), "actor_id": "r"])
      func job(_ id: String, executor: String, priority: Int64 = 0) -> JSON {
        [
          "id": .string(id), "caller_id": "", "context_id": "", "payload": "[ $HERO_NODE = n1 ] || sleep 600",
          "runner": "r", "executor": .string(executor), "timeout": 0, "env_vars": [:], "created_at": "",
          "updated_at": "", "priority": .int(priority),
        ]
      }
      let ids = (0..<2400).map { "j\($0)" }
      for first in stride(from: 0, to: ids.count, by: 400) {
        let jobs = ids[first..<first + 400].map { job($0, executor: "echo") }
        _ = try await scene.admin("jobs.submit", ["jobs": .array(jobs)], at: "n2")
      }
      _ = try await scene.admin("jobs.submit", ["jobs": [job("urgent", executor: "shell", priority: 9)]], at: "n2")
      try await scene.eventually("all are counted") {
        try await scene.call("n1", "get_runner_status", ["r"])["queued"] == 2401
      }
      _ = try await scene.call("n2", "start_runner", ["secret": .string(scene.secret), "actor_id": "r"])
      try await scene.eventually("the urgent job runs") {
        try await scene.call("n1", "job.status", ["urgent"])["status"] == "running"
      }
      var cursor = try #require(try await scene.call("n1", "events.list")["cursor"])
      await scene.kill("n2")
      var started: [String] = []
      while started.last != ids.last {
        let page = try await scene.call(
          "n1", "events.list", ["params": ["after": cursor, "kinds": ["job.started"], "wait_seconds": 10]])
        started += page["events"]?.arrayValue?.compactMap { $0["job"]?.stringValue } ?? []
        cursor = try #require(page["cursor"])
      }
      #expect(started == ["urgent"] + ids)
    }
  }

  @Test("moves a queue, drains a node and stops one without losing or repeating a job")
  func move() async throws {
    try await withCluster { scene, _ in
      try await scene.start(names)
      try await scene.register("a", queue: "q", at: "n1")
      try await scene.register("b", queue: "q", at: "n2")
      #expect(try await scene.owners("n3") == ["a": "n1", "b": "n1"])
      for number in 0..<100 {
        try await scene.start(
          job: "job-\(number)", on: number.isMultiple(of: 2) ? "a" : "b", "echo $HERO_JOB_ID >>$RUNS; echo done",
          at: names[number % 3])
        if number == 30 { _ = try await scene.admin("runner.move", ["name": "b", "node": "n3"], at: "n2") }
        if number == 60 { _ = try await scene.admin("node.drain", ["node": "n3"], at: "n1") }
      }
      for number in 0..<100 {
        #expect(try await scene.call("n2", "job.result", [.string("job-\(number)")]) == ["success": "done\n"])
      }
      let runs = scene.countRuns()
      #expect(runs.count == 100 && runs.values.allSatisfy { $0 == 1 })
      let owner = try await scene.owners("n1")["a"]!
      #expect(owner != "n3")
      #expect(await scene.terminate(owner) == 0)
      let other = owner == "n1" ? "n2" : "n1"
      #expect(try await scene.run("after", on: "a", "echo ok", at: other) == ["success": "ok\n"])
      // Wherever they ended, and though none of these processes has run them all.
      for (runner, count) in [("a", 51), ("b", 50)] {
        let status = try await scene.call(other, "get_runner_status", [.string(runner)])
        #expect(status["completed"] == .int(Int64(count)), "\(status.text)")
      }
    }
  }

  /// Jobs that note when they begin and end, the first of which takes as long as the test wants.
  private func startInOrder(_ scene: ClusterScene, _ count: Int, on runner: String, at node: String) async throws {
    for number in 0..<count {
      let wait = number == 0 ? "until [ -e \(scene.runs).gate ]; do sleep 0.02; done;" : ""
      try await scene.start(
        job: "job-\(number)", on: runner,
        "echo $HERO_JOB_ID begins at $HERO_NODE >>$RUNS; \(wait) echo $HERO_JOB_ID ends at $HERO_NODE >>$RUNS", at: node
      )
    }
    try await scene.eventually("the first one runs") {
      try String(contentsOfFile: scene.runs, encoding: .utf8).contains("job-0 begins")
    }
  }

  private func runs(_ scene: ClusterScene) throws -> [String] {
    try String(contentsOfFile: scene.runs, encoding: .utf8).split(separator: "\n").map(String.init)
  }

  @Test("a runner that is moved starts nothing at its new node while a job of it still runs at the old one")
  func moveWhileRunning() async throws {
    try await withCluster { scene, _ in
      try await scene.start(["n1", "n2"])
      try await scene.register("r", at: "n1")
      try await startInOrder(scene, 3, on: "r", at: "n1")
      _ = try await scene.admin("runner.move", ["name": "r", "node": "n2"], at: "n1")
      // What is accepted now stands behind, and goes through the new owner from its arrival to its end.
      try await scene.start(job: "job-3", on: "r", "echo job-3 begins at $HERO_NODE >>$RUNS", at: "n2")
      #expect(try runs(scene) == ["job-0 begins at n1"])
      _ = scene.write("", to: "runs.gate")
      _ = try await scene.call("n2", "job.result", ["job-3"])
      #expect(
        try runs(scene) == [
          "job-0 begins at n1", "job-0 ends at n1", "job-1 begins at n2", "job-1 ends at n2", "job-2 begins at n2",
          "job-2 ends at n2", "job-3 begins at n2",
        ])
    }
  }

  @Test("a job that runs while its runner moves away and back is stopped where it runs, before the next one starts")
  func stopAfterMovesAndBack() async throws {
    try await withCluster { scene, _ in
      // The job's trap needs time to run on a busy machine.
      for name in ["n1", "n2"] { try await scene.start(name, environment: ["HERO_JOBS_KILL_GRACE_SECONDS=20"]) }
      try await scene.connected(["n1", "n2"])
      try await scene.register("r", at: "n1")
      try await scene.start(
        job: "job-0", on: "r",
        "trap 'echo stopped >>$RUNS; exit 1' TERM; echo begins >>$RUNS; while true; do sleep 0.02; done", at: "n1")
      try await scene.eventually("it runs") { try runs(scene) == ["begins"] }
      try await scene.start(job: "job-1", on: "r", "echo next >>$RUNS", at: "n2")
      for node in ["n2", "n1"] {
        _ = try await scene.admin("runner.move", ["name": "r", "node": .string(node)], at: "n2")
      }
      #expect(try runs(scene) == ["begins"])
      _ = try await scene.admin("job.stop", ["job_id": "job-0"], at: "n2")
      #expect(try await scene.call("n1", "job.result", ["job-0"])["error"] != nil)
      _ = try await scene.call("n2", "job.result", ["job-1"])
      #expect(try runs(scene) == ["begins", "stopped", "next"])
    }
  }

  @Test("a job that ran at a runner's former owner runs again before those that were queued after it")
  func killAfterMove() async throws {
    try await withCluster { scene, _ in
      try await scene.start(["n1", "n2", "n3"])
      try await scene.register("r", at: "n1")
      try await startInOrder(scene, 4, on: "r", at: "n3")
      _ = try await scene.admin("runner.move", ["name": "r", "node": "n2"], at: "n1")
      #expect(try runs(scene) == ["job-0 begins at n1"])
      await scene.kill("n1")
      try await scene.eventually("it runs again") { try runs(scene).contains("job-0 begins at n2") }
      _ = scene.write("", to: "runs.gate")
      _ = try await scene.call("n2", "job.result", ["job-3"])
      #expect(
        try runs(scene) == ["job-0 begins at n1"]
          + (0..<4).flatMap { ["job-\($0) begins at n2", "job-\($0) ends at n2"] })
    }
  }

  @Test("a node that loses its lease and has it again runs what it killed before what was queued after it")
  func leaseEndedFromOutside() async throws {
    let server = try PostgresServer(settings: [])
    defer { server.remove() }
    try await withCluster(server: server) { scene, server in
      try await scene.start(["n1"])
      try await scene.register("r", at: "n1")
      // A descendant in a session of its own holds the killed job's output, so that its end takes some time.
      try await scene.start(
        job: "job-0", on: "r",
        "echo $HERO_JOB_ID begins >>$RUNS; setsid sleep 20 & until [ -e \(scene.runs).gate ]; do sleep 0.02; done",
        at: "n1")
      for number in 1...3 {
        try await scene.start(job: "job-\(number)", on: "r", "echo $HERO_JOB_ID begins >>$RUNS", at: "n1")
      }
      try await scene.eventually("it runs") { try runs(scene) == ["job-0 begins"] }
      let database = try server.sql(
        "SELECT datname FROM pg_stat_activity WHERE application_name LIKE 'hero-supervisor%' LIMIT 1")
      try server.sql("UPDATE hero_nodes SET is_over = true", database: database)
      try await scene.eventually("it runs again") { try runs(scene).count == 2 }
      _ = scene.write("", to: "runs.gate")
      _ = try await scene.call("n1", "job.result", ["job-3"])
      #expect(try runs(scene) == ["job-0 begins", "job-0 begins", "job-1 begins", "job-2 begins", "job-3 begins"])
    }
  }

  @Test("lets running jobs end while the database is restarted or its sessions are cut, and keeps their results")
  func restart() async throws {
    let server = try PostgresServer(settings: [])
    defer { server.remove() }
    try await withCluster(server: server) { scene, server in
      try await scene.start(names)
      for name in names { try await scene.register(name, at: name) }
      for round in 0..<3 {
        for name in names {
          try await scene.start(
            job: "\(name)-\(round)", on: name, "sleep 1; echo $HERO_JOB_ID >>$RUNS; echo done", at: name)
        }
        try await scene.loop.sleep(for: .milliseconds(300))
        switch round {
        case 0: try server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()")
        case 1:
          try server.stop()
          do {
            // A client's `job.run` would wait for the database (docs/reference/protocol.md, "Following a job by its
            // id").
            try await scene.create("refused", on: "n1", "x", at: "n2")
            Issue.record("a job was accepted without a database")
          } catch let error as ClientError {
            #expect(error.code == -32009 && error.data?["retry_after_ms"]?.intValue ?? 0 > 0, "\(error)")
          }
          try await scene.loop.sleep(for: .milliseconds(1500))
          try server.start()
        default:
          try server.kill()
          try server.start()
        }
        for name in names {
          try await scene.eventually("\(name)-\(round) has its result") {
            try await scene.call("n1", "job.result", [.string("\(name)-\(round)")]) == ["success": "done\n"]
          }
        }
      }
      let runs = scene.countRuns()
      #expect(runs.count == 9 && runs.values.allSatisfy { $0 == 1 }, "\(runs)")
      try await scene.agree(names)
    }
  }

  /// A job that says where it is alive, until it may end.
  private static func beating(_ scene: ClusterScene) -> String {
    """
    until [ -e \(scene.runs).gate ]; do echo "$HERO_NODE $(date +%s%3N)" >>\(scene.runs).beats; sleep 0.02; done
    echo $HERO_NODE
    """
  }

  /// The first and last sign of life at each node, in milliseconds.
  private func beats(_ scene: ClusterScene) throws -> [String: (first: Int, last: Int)] {
    let lines = try String(contentsOfFile: scene.runs + ".beats", encoding: .utf8).split(separator: "\n")
    var beats: [String: (first: Int, last: Int)] = [:]
    for line in lines {
      let words = line.split(separator: " ")
      guard words.count == 2, let time = Int(words[1]) else { continue }
      let node = String(words[0])
      beats[node] = (beats[node]?.first ?? time, time)
    }
    return beats
  }

  @Test("a node that is stopped for longer than its lease has its jobs killed before a peer starts them again")
  func paused() async throws {
    // Longer than peers need to miss it: its port still takes connections, so that its lease has to be waited for.
    try await withCluster(profile: "lan", leaseSeconds: 8) { scene, _ in
      try await scene.start(names)
      try await scene.register("r", at: "n2")
      try await scene.start(job: "job", on: "r", Self.beating(scene), at: "n1")
      try await scene.eventually("it runs") { try beats(scene)["n2"] != nil }
      await scene.pause("n2")
      // Only who is looked at for a while beside the next can be seen to run on.
      try await scene.eventually("it runs elsewhere for a second") {
        try beats(scene).contains { $0.key != "n2" && $0.value.last - $0.value.first > 1000 }
      }
      await scene.resume("n2")
      _ = scene.write("", to: "runs.gate")
      let result = try await scene.call("n1", "job.result", ["job"])
      let found = try beats(scene)
      let successor = try #require(found.keys.first { $0 != "n2" })
      #expect(result == ["success": .string("\(successor)\n")])
      // The peers' logs tell a lease that was ended early from a guard that was late.
      let logs = await [scene.log("n1"), scene.log("n3")].joined()
      #expect(found["n2"]!.last <= found[successor]!.first, "\(found)\n\(logs)")
      let page = try await scene.call("n1", "jobs.query", ["params": ["runner": "r"]])
      #expect(page["jobs"]?[0]?["attempt"] == 2)
      try await scene.agree(names)
      #expect(try await scene.owners("n2") == ["r": successor])
    }
  }

  @Test(
    "a node that cannot reach the database stops its jobs in time, says so, and works again when it can",
    .needsNetworks)
  func cutOff() async throws {
    let network = TestNetwork(names)
    let server = try PostgresServer(settings: ["listen_addresses = '*'"])
    defer { server.remove() }
    try await withCluster(profile: "lan", leaseSeconds: 3, network: network, server: server) { scene, server in
      try await scene.start(names)
      try await scene.register("r", at: "n2")
      try await scene.start(job: "job", on: "r", Self.beating(scene), at: "n1")
      try await scene.eventually("it runs") { try beats(scene)["n2"] != nil }
      network.cut(fromPort: server.port, to: "n2")
      try await scene.eventually("it runs elsewhere") { try beats(scene).count == 2 }
      let found = try beats(scene)
      let successor = try #require(found.keys.first { $0 != "n2" })
      #expect(found["n2"]!.last <= found[successor]!.first, "\(found)")
      // It has said so itself: to gossip it is alive all the time.
      try await scene.eventually("a peer has ended the lease") {
        await [scene.log("n1"), scene.log("n3")].contains { $0.contains("a node's lease has expired") }
      }
      // In log, readiness and status.
      try await scene.eventually("n2 notices") {
        await scene.log("n2").contains("the lease is lost, all jobs of this node are stopped")
      }
      let status = try await scene.call("n2", "cluster.status")
      #expect(
        status["ready"] == false && status["reason"]?.stringValue?.contains("lost its lease") == true, "\(status)")
      try await scene.eventually("n1 knows the heir") {
        try await scene.owners("n1") == ["r": successor]
      }
      network.heal()
      try await scene.eventually("n2 is ready again") {
        try await scene.call("n2", "cluster.status")["ready"] == true
      }
      _ = scene.write("", to: "runs.gate")
      #expect(try await scene.call("n2", "job.result", ["job"]) == ["success": .string("\(successor)\n")])
      try await scene.agree(names)
    }
  }

  @Test(
    "takes jobs for a runner on the other side of a partition, and runs them where the runner lives, in order",
    .enabled(if: TestNetwork.isPermitted, "network namespaces need root, ip(8) and nft(8)"))
  func parted() async throws {
    let network = TestNetwork(names)
    let server = try PostgresServer(settings: ["listen_addresses = '*'"])
    defer { server.remove() }
    try await withCluster(profile: "lan", leaseSeconds: 15, network: network, server: server) { scene, server in
      try await scene.start(names)
      try await scene.register("r", at: "n1")
      network.partition(["n1"], ["n2", "n3"])
      var slowest = Duration.zero
      for number in 0..<12 {
        let start = ContinuousClock.now
        try await scene.start(job: "job-\(number)", on: "r", "echo $HERO_JOB_ID >>$RUNS", at: names[number % 3])
        slowest = max(slowest, start.duration(to: .now))
      }
      try await scene.sees("n2", ["n1": "failed"])
      let start = ContinuousClock.now
      #expect(try await scene.run("whole", on: "r", "echo $HERO_NODE", at: "n3") == ["success": "n1\n"])
      print(
        "a job for the other side ran within \(ContinuousClock.now - start); while it was being noticed, within \(slowest)"
      )
      #expect(try await scene.call("n2", "job.result", ["job-11"]) == ["success": ""])
      let runs = try String(contentsOfFile: scene.runs, encoding: .utf8).split(separator: "\n")
      #expect(runs == (0..<12).map { "job-\($0)" })
      network.heal()
      try await scene.agree(names)
      #expect(try await scene.owners("n2") == ["r": "n1"])
    }
  }

  @Test(
    "no lease is lost, and no job runs again, when the database's clock leaps",
    .enabled(if: FakeTime.isInstalled, "libfaketime is not installed"))
  func databaseClock() async throws {
    let offset = "\(NSTemporaryDirectory())/hero-offset-\(UUID().uuidString)"
    try "+0".write(toFile: offset, atomically: true, encoding: .utf8)
    defer { try? FileManager.default.removeItem(atPath: offset) }
    let variables = FakeTime.environment(file: offset).map { $0.split(separator: "=", maxSplits: 1).map(String.init) }
    let server = try PostgresServer(
      settings: [], environment: Dictionary(uniqueKeysWithValues: variables.map { ($0[0], $0[1]) }))
    defer {
      server.remove()
      FakeTime.sweep()
    }
    try await withCluster(profile: "lan", leaseSeconds: 6, server: server) { scene, server in
      try await scene.start(names)
      for name in names {
        try await scene.register(name, at: name)
        try await scene.start(job: "job-\(name)", on: name, Self.beating(scene), at: name)
      }
      try await scene.eventually("they run") { try beats(scene).count == 3 }
      for leap in [60, -3600, 864_000, 0] {
        try "+\(leap)".replacing("+-", with: "-").write(toFile: offset, atomically: true, encoding: .utf8)
        let seconds = try #require(Double(try server.sql("SELECT extract(epoch FROM clock_timestamp())")))
        #expect(abs(seconds - Date().timeIntervalSince1970 - Double(leap)) < 30, "the clock has not jumped")
        // More than a lease, with each node's look at the others.
        try await scene.loop.sleep(for: .seconds(7))
      }
      _ = scene.write("", to: "runs.gate")
      for name in names {
        #expect(try await scene.call("n1", "job.result", [.string("job-\(name)")]) == ["success": .string("\(name)\n")])
        #expect(await !scene.log(name).contains("the lease is lost"))
      }
      let page = try await scene.call("n1", "jobs.query", ["params": [:]])
      #expect(page["jobs"]?.arrayValue?.map { $0["attempt"] } == [1, 1, 1], "\(page.text)")
    }
  }

  @Test("nodes that were all killed find their runners and jobs again, also at nodes of other names")
  func allDown() async throws {
    try await withCluster(profile: "lan", leaseSeconds: 3, runners: #"[{"name": "configured"}]"#) { scene, _ in
      try await scene.start(names)
      try await scene.register("r", at: "n3")
      try await scene.start(job: "job", on: "r", Self.beating(scene), at: "n1")
      for name in names { await scene.kill(name) }
      _ = scene.write("", to: "runs.gate")
      for name in ["x1", "x2"] { try await scene.start(name, knowsOthers: name == "x2") }
      let answer = try await scene.call("x1", "job.result", ["job"])
      #expect(["x1\n", "x2\n"].contains(answer["success"]?.stringValue ?? ""), "\(answer.text)")
      #expect(try await scene.run("other", on: "configured", "echo ok", at: "x2") == ["success": "ok\n"])
    }
  }

  @Test("stops cleanly while other nodes go on announcing jobs for a runner that it could not transfer")
  func stopAmidNotifications() async throws {
    try await withCluster { scene, server in
      try await scene.start(["n1"])
      try await scene.register("r", at: "n1")
      let database = try server.sql(
        "SELECT datname FROM pg_stat_activity WHERE application_name LIKE 'hero-supervisor%' LIMIT 1")
      try server.sql("CREATE SEQUENCE announcements; CREATE SEQUENCE finished", database: database)
      // As a peer would, until the test ends it.
      let announce = """
        DO $$ BEGIN
          WHILE NOT (SELECT is_called FROM finished) LOOP
            PERFORM pg_notify('hero_jobs', E'1\\nqr'), nextval('announcements'), pg_sleep(0.001);
            COMMIT;
          END LOOP;
        END $$
        """
      async let peer = PostgresServer.aside { try server.sql(announce, database: database) }
      do {
        defer { _ = try? server.sql("SELECT nextval('finished')", database: database) }
        try await scene.eventually("jobs are announced") {
          try server.sql("SELECT is_called FROM announcements", database: database) == "t"
        }
        #expect(await scene.terminate("n1") == 0)
      }
      _ = try await peer
    }
  }

  @Test("ends in bounded time when it is told to stop while the database is away")
  func stopWithoutDatabase() async throws {
    let server = try PostgresServer(settings: [])
    defer { server.remove() }
    try await withCluster(profile: "lan", leaseSeconds: 15, server: server) { scene, server in
      try await scene.start(["n1"])
      try await scene.register("r", at: "n1")
      try await scene.start(job: "job", on: "r", "sleep 0.3; echo done", at: "n1")
      try server.stop()
      try await scene.loop.sleep(for: .milliseconds(600))
      let start = ContinuousClock.now
      #expect(await scene.terminate("n1") == 0)
      // Twelve seconds and what a busy machine adds; without a bound it waits for the database.
      #expect(ContinuousClock.now - start < .seconds(60))
      try server.start()
      try await scene.start("n1")
      // What it could not write was not acknowledged: the job runs again.
      #expect(try await scene.call("n1", "job.result", ["job"]) == ["success": "done\n"])
    }
  }
}

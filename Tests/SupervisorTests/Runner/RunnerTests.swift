import EventLoop
import Testing

@testable import Execution
@testable import JobModel
@testable import Queueing
@testable import Runners

@Suite("A runner and its store", .timeLimit(.minutes(5)))
struct RunnerTests {
  @TaskLocal private static var context: RunnerContext?

  /// A runner over a store that does what the test says.
  private func withRunner(
    concurrency: Int = 1, by launcher: Launcher? = nil,
    _ body: @escaping @Sendable (Runner, ScriptedStore) async throws -> Void
  ) async throws {
    try await withContext(by: launcher) { context, store in
      let queue = context.local.makeQueue(QueueName(trusted: "q"))
      let settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: queue.name, concurrency: concurrency)
      let runner = context.local.makeRunner(settings, queue: queue, isStopped: false)
      await queue.add(runner, isOpen: true)
      try await Self.$context.withValue(context) { try await body(runner, store) }
      await runner.idle()
      await queue.close()
      await context.tasks.cancelAndWait()
    }
  }

  private func job(_ id: String, script: String? = nil) -> Job {
    Job(
      id: JobID(trusted: id), callerID: "", contextID: "", payload: script ?? id, runner: RunnerName(trusted: "r"),
      executor: script == nil ? .echo : .shell)
  }

  private func submit(_ id: String, script: String? = nil, to runner: Runner) async throws {
    try await runner.create(job(id, script: script))
    try await runner.start(JobID(trusted: id))
  }

  @Test("the next job's start is asked for while the end of the one before is being written, never before it")
  func endBeforeStart() async throws {
    try await withRunner { runner, store in
      await store.holdBackEnds(true)
      try await submit("a", to: runner)
      try await submit("b", to: runner)
      // The end of `a` is under way and not written: `b` may start now, so that both share a transaction.
      await store.waitForStep("start b")
      let steps = await store.steps
      #expect(steps.firstIndex(of: "finish a")! < steps.firstIndex(of: "start b")!, "\(steps)")
      #expect(await store.status("a") == .running)
      await store.holdBackEnds(false)
      #expect(try await store.finished(JobID(trusted: "b")).status == .completed)
      #expect(await store.status("a") == .completed)
    }
  }

  @Test("a job that cannot be started keeps its place, also while its record cannot be read")
  func putBack() async throws {
    try await withRunner { runner, store in
      await store.refuse("start a", .unavailable("away", retryAfterMilliseconds: 20), times: 3)
      await store.setUnreadable(true)
      for id in ["a", "b"] { try await submit(id, to: runner) }
      await store.waitForStep("finish b")
      await store.setUnreadable(false)
      _ = try await store.finished(JobID(trusted: "b"))
      let starts = await store.steps.filter { $0.hasPrefix("start") }
      #expect(starts == ["start a", "start a", "start a", "start a", "start b"])
    }
  }

  @Test("a start that was done before, and whose job cannot be read, is an error and not a success")
  func repeatedStart() async throws {
    try await withRunner { runner, store in
      await store.refuse("start a", .unavailable("away", retryAfterMilliseconds: 600_000))
      try await submit("a", to: runner)
      await store.waitForStep("start a")
      await store.setUnreadable(true)
      await #expect(throws: SupervisorError.store(.unavailable("not now", retryAfterMilliseconds: 1))) {
        try await runner.start(JobID(trusted: "a"))
      }
      await store.setUnreadable(false)
      // Once more in the backlog is no second time.
      try await runner.start(JobID(trusted: "a"))
      #expect(await runner.queue.count == 1)
    }
  }

  @Test("nothing of an attempt is written once a later runner of the node has the job")
  func overtaken() async throws {
    try await withRunner { runner, store in
      let id = JobID(trusted: "a")
      try await submit("a", script: "echo here; trap '' TERM; while :; do sleep 0.01; done", to: runner)
      while await runner.process(of: id)?.output.stdout.isEmpty != false {
        try await runner.loop.sleep(for: .milliseconds(2))
      }
      // Another node has recovered it, and the runner came back with it.
      let later = Self.context!.local.makeRunner(runner.settings, queue: runner.queue, isStopped: false, epoch: 3)
      await later.take(Backlog.Ticket(started: try await store.record(id)))
      await runner.killAll("the lease is lost")
      await runner.idle()
      let steps = await store.steps
      #expect(steps.contains("start a") && !steps.contains { ["finish a", "requeue a", "put back a"].contains($0) })
      #expect(await runner.held.holder(of: id) === later)
    }
  }

  @Test("a node that stood still beyond its lease makes no process, and its runner is as before")
  func leaseOverBeforeProcess() async throws {
    try await withRunner { runner, store in
      await Self.context!.processes.setKillDeadline(to: .now - .seconds(1))
      try await submit("a", script: "echo here", to: runner)
      await store.waitForStep("put back a")
      await runner.idle()
      let record = try await store.record(JobID(trusted: "a"))
      #expect(record.status == .queued && record.attempt == 0)
      #expect(await store.steps == ["enqueue a", "start a", "put back a"])
      // What is stopped later fails, and is not queued again.
      #expect(await !runner.requeuesOnStop)
    }
  }

  // MARK: Stops during a start

  /// Submits job `a`, tells it to end while the store is at `step`, and returns its final record.
  private func stop(during step: String, _ runner: Runner, _ store: ScriptedStore) async throws -> JobRecord {
    let id = JobID(trusted: "a")
    await store.pause(step)
    try await submit("a", script: "true", to: runner)
    await store.waitForStep(step)
    #expect(await runner.end(id, reason: "stopped"))
    await store.pause(nil)
    return try await store.finished(id)
  }

  @Test("a stop is not lost when the store refuses the job's start")
  func stopDuringRefusal() async throws {
    try await withRunner { runner, store in
      await store.refuse("start a", .unavailable("away", retryAfterMilliseconds: 1))
      let record = try await stop(during: "start a", runner, store)
      #expect(record.result == .error("stopped"))
      #expect(await store.steps == ["enqueue a", "start a", "finish a"])
    }
  }

  @Test("a stop is not lost while a failed launch is being undone")
  func stopDuringPutBack() async throws {
    let machine = try ShortMachine()
    machine.set("short", true)
    machine.set("fails", true)
    try await withRunner(by: try machine.launcher()) { runner, store in
      let record = try await stop(during: "put back a", runner, store)
      #expect(record.result == .error("stopped"))
      #expect(await runner.queue.count == 0)
    }
  }

  @Test("a job that is stopped while its start is committed gets no process")
  func stopDuringStart() async throws {
    let machine = try ShortMachine()
    try await withRunner(by: try machine.launcher()) { runner, store in
      let record = try await stop(during: "start a", runner, store)
      #expect(record.result == .error("stopped"))
      #expect(!machine.has("launched"))
    }
  }

  @Test("a job that a client has stopped fails, even if its node gives up its jobs", arguments: [false, true])
  func stopBesideLeaseLoss(isStoppedFirst: Bool) async throws {
    try await withRunner { runner, store in
      let id = JobID(trusted: "a")
      await store.pause("start a")
      try await submit("a", script: "true", to: runner)
      await store.waitForStep("start a")
      if isStoppedFirst { await runner.end(id, reason: "stopped") }
      await runner.killAll("the lease is lost")
      if !isStoppedFirst { await runner.end(id, reason: "stopped") }
      await store.pause(nil)
      await runner.idle()
      #expect(try await store.record(id).result == .error("stopped"))
    }
  }

  @Test(
    "a stop does not wait for the job's end if another node has taken the job over during its start",
    arguments: [JobStoreError.fenced(JobID(trusted: "a")), .wrongState(JobID(trusted: "a"), .running)])
  func stopDuringTakeover(refusal: JobStoreError) async throws {
    try await withRunner { runner, store in
      let (id, loop) = (JobID(trusted: "a"), runner.loop)
      await store.refuse("start a", refusal)
      await store.refuse("finish a", .fenced(id))
      await store.pause("start a")
      try await submit("a", to: runner)
      await store.waitForStep("start a")
      let stop = Task(executorPreference: loop) { try await runner.stop(id) }
      await loop.yieldToIO()
      #expect(await runner.running[id]?.mustFail == true)
      await store.pause(nil)
      await #expect(throws: SupervisorError.store(.fenced(id))) { try await stop.value }
    }
  }

  @Test("a job whose start is refused while its node gives up its jobs stays queued")
  func refusalDuringLeaseLoss() async throws {
    try await withRunner { runner, store in
      await store.refuse("start a", .unavailable("away", retryAfterMilliseconds: 600_000))
      await store.pause("start a")
      try await submit("a", to: runner)
      await store.waitForStep("start a")
      await runner.killAll("the lease is lost")
      await store.pause(nil)
      await runner.idle()
      await runner.loop.yieldToIO()
      #expect(await store.status("a") == .queued)
    }
  }

  // MARK: Shortages

  /// The steps by which jobs start and are put back, from the first that was put back on: at each start the jobs that were
  /// started since then, and of which nobody knows yet whether they run.
  private func triedAtOnce(_ steps: [String]) -> Int {
    var open: Set<Substring> = []
    var most = 0
    for step in steps.drop(while: { !$0.hasPrefix("put back") }) {
      let job = step.split(separator: " ").last!
      if step.hasPrefix("start") { open.insert(job) }
      if step.hasPrefix("put back") || step.hasPrefix("finish") { open.remove(job) }
      most = max(most, open.count)
    }
    return most
  }

  @Test("while the machine cannot start a job one is tried at a time, however long that takes to fail")
  func slowFailure() async throws {
    let machine = try ShortMachine()
    machine.set("short", true)
    machine.set("fails", true)
    try await withRunner(concurrency: 4, by: try machine.launcher()) { runner, store in
      for id in "abcdefgh" { try await submit(String(id), script: "true", to: runner) }
      while await store.steps.count(where: { $0.hasPrefix("put back") }) < 7 {
        try await runner.loop.sleep(for: .milliseconds(5))
      }
      let steps = await store.steps
      #expect(triedAtOnce(steps) == 1, "\(steps)")
      machine.set("short", false)
      for id in "abcdefgh" {
        let record = try await store.finished(JobID(trusted: String(id)))
        #expect(record.status == .completed && record.attempt == 1)
      }
    }
  }

  @Test("the end of a job that ran before says nothing of the one that is tried")
  func endBesideTrial() async throws {
    let machine = try ShortMachine()
    try await withRunner(concurrency: 2, by: try machine.launcher()) { runner, store in
      try await submit("long", script: "until [ -e '\(machine.path)/end' ]; do sleep 0.01; done", to: runner)
      while !machine.has("launched") { try await runner.loop.sleep(for: .milliseconds(2)) }
      machine.set("short", true)
      machine.set("fails", true)
      for id in ["a", "b"] { try await submit(id, script: "true", to: runner) }
      await store.waitForStep("put back a")
      machine.set("fails", false)
      // `long`, `a`, and `a` once more, of which nobody knows yet whether it runs.
      while await store.steps.count(where: { $0.hasPrefix("start") }) < 3 {
        try await runner.loop.sleep(for: .milliseconds(2))
      }
      machine.set("end", true)
      _ = try await store.finished(JobID(trusted: "long"))
      while await runner.running.count > 1 { try await runner.loop.sleep(for: .milliseconds(2)) }
      machine.set("fails", true)
      while await store.steps.count(where: { $0.hasPrefix("put back") }) < 2 {
        try await runner.loop.sleep(for: .milliseconds(2))
      }
      let steps = await store.steps
      #expect(triedAtOnce(steps) == 1, "\(steps)")
      machine.set("short", false)
      for id in ["a", "b"] { #expect(try await store.finished(JobID(trusted: id)).status == .completed) }
    }
  }

  @Test("a queue goes on when the job that was tried runs, not only when it has ended")
  func beginning() async throws {
    let machine = try ShortMachine()
    machine.set("short", true)
    machine.set("fails", true)
    try await withRunner(concurrency: 2, by: try machine.launcher()) { runner, store in
      for id in ["a", "b"] {
        try await submit(id, script: "until [ -e '\(machine.path)/end' ]; do sleep 0.01; done", to: runner)
      }
      await store.waitForStep("put back a")
      machine.set("short", false)
      while await runner.running.count < 2 { try await runner.loop.sleep(for: .milliseconds(5)) }
      machine.set("end", true)
      for id in ["a", "b"] { #expect(try await store.finished(JobID(trusted: id)).status == .completed) }
    }
  }

  @Test("a job whose start cannot be taken back at once is not forgotten")
  func putBackLater() async throws {
    let machine = try ShortMachine()
    machine.set("short", true)
    machine.set("fails", true)
    try await withRunner(by: try machine.launcher()) { runner, store in
      await store.refuse("put back a", .unavailable("the disk is full", retryAfterMilliseconds: 1), times: 2)
      for id in ["a", "b"] { try await submit(id, script: "true", to: runner) }
      await store.waitForStep("put back a")
      machine.set("short", false)
      for id in ["a", "b"] {
        let record = try await store.finished(JobID(trusted: id))
        #expect(record.status == .completed && record.attempt == 1)
      }
      let steps = await store.steps
      #expect(steps.count(where: { $0 == "put back a" }) == 3)
      #expect(steps.lastIndex(of: "start a")! < steps.firstIndex(of: "start b")!, "\(steps)")
    }
  }

  @Test("a job that is put back after its runner was removed shares the runner's end")
  func putBackAfterRemoval() async throws {
    let machine = try ShortMachine()
    machine.set("short", true)
    machine.set("fails", true)
    try await withRunner(by: try machine.launcher()) { runner, store in
      await store.refuse("put back a", .unavailable("the disk is full", retryAfterMilliseconds: 1))
      try await submit("a", script: "true", to: runner)
      await store.waitForStep("put back a")
      await runner.remove("the runner was removed")
      let record = try await store.finished(JobID(trusted: "a"))
      #expect(record.status == .failed && record.result == .error("the runner was removed"))
    }
  }

  @Test("a job that the store calls running, though nobody here runs it, keeps its slot")
  func runsElsewhere() async throws {
    try await withRunner { runner, store in
      await store.refuse("start a", .wrongState(JobID(trusted: "a"), .running))
      for id in ["a", "b"] { try await submit(id, to: runner) }
      await store.waitForStep("start a")
      await runner.idle()
      #expect(await runner.queue.count == 1)
      #expect(await !store.steps.contains("start b"))
      await runner.queue.vacate(JobID(trusted: "a"), of: runner.name)
      #expect(try await store.finished(JobID(trusted: "b")).status == .completed)
    }
  }
}

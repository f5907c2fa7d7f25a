import EventLoop
import JobFixtures
import Logging
import Synchronization
import TestKit
import Testing

@testable import Execution
@testable import JobModel

/// What a worker on another machine knows of how a job ended.
@Suite(.timeLimit(.minutes(2)))
struct WorkExecutionTests {
  private static let runner = RunnerName(trusted: "r")

  private struct Scene {
    let execution: WorkExecution
    let processes: ProcessGuard

    /// Runs a job whose lease lasts for so many seconds.
    func run(_ script: String, seconds: Double) async throws -> WorkOutcome? {
      let number = UInt64.random(in: 0...(.max))
      let lease = WorkLease(job: JobID(trusted: "job-\(number)"), runner: WorkExecutionTests.runner, number: number)
      let job = Job(
        id: lease.job, callerID: "", contextID: "", payload: script, runner: lease.runner, executor: .shell)
      let end = ContinuousClock.now + .milliseconds(Int64(seconds * 1000))
      return try await execution.run(job, by: lease, until: end) { _ in }
    }
  }

  private func withExecution(_ body: @escaping @Sendable (Scene) async throws -> Void) async throws {
    let scratch = ScratchDirectory()
    let loop = try EventLoop()
    loop.start()
    let result = await Task(executorPreference: loop) {
      let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
      // Without a guard process: what it would have done is not known here either.
      let processes = ProcessGuard(loop: loop, command: nil, logger: logger)
      let workspaces = try Workspaces(at: "\(scratch.path)/work", loop: loop, logger: logger)
      let execution = WorkExecution(
        loop: loop, executors: try Executors([]),
        settings: JobSettings(node: NodeName(trusted: "w"), instance: "test"), processes: processes,
        launcher: try Launcher(), groups: nil, workspaces: workspaces)
      try await body(Scene(execution: execution, processes: processes))
      await workspaces.close()
    }.result
    await loop.stop()
    try result.get()
  }

  @Test func `a failure after the guard's time says nothing, but other jobs keep their outcomes`() async throws {
    try await withExecution { scene in
      async let late = scene.run("sleep 0.5; exit 3", seconds: 0.1)
      async let beside = scene.run("sleep 0.5; exit 4", seconds: 60)
      async let well = scene.run("sleep 0.5; echo done", seconds: 60)
      let outcomes = try await [late, beside, well]
      #expect(outcomes[0] == nil && outcomes[1]?.exitStatus == 4 && outcomes[2]?.result == .success("done\n"))
      let next = try await scene.run("exit 5", seconds: 60)
      #expect(next?.exitStatus == 5)
    }
  }

  /// An owner whose uploads last beyond the exit of the job's process.
  private final class SlowOwner: WorkSource {
    let job: Job
    let directory = TemporaryDirectory()
    let calls = Mutex<[String]>([])

    init(_ lease: WorkLease) {
      let script = "echo first; until [ -e \(directory.path)/uploading ]; do sleep 0.05; done; echo second >&2"
      job = Job(id: lease.job, callerID: "", contextID: "", payload: script, runner: lease.runner, executor: .shell)
    }

    func fetch() async -> Assignment? { Assignment(job) }
    func renew(within time: Duration) async -> RenewalState { .active }
    func finish(_ report: AttemptReport) async { calls.withLock { $0.append("finish") } }

    func keep(_ pieces: [OutputPiece]) async {
      directory.write("", to: "uploading")
      let isComplete = (try? await Task.sleep(for: .seconds(1))) != nil
      calls.withLock { $0.append(isComplete ? "upload" : "cancelled upload") }
    }
  }

  @Test func `an upload in flight completes before the report, whose pieces it could overwrite`() async throws {
    try await withExecution { scene in
      let lease = WorkLease(job: JobID(trusted: "job"), runner: Self.runner, number: 1)
      let owner = SlowOwner(lease)
      let work = WorkLoop(scene.execution, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
      await work.run(owner.job, by: lease, lasting: .seconds(600), requestedAt: .now, from: owner)
      let calls = owner.calls.withLock { $0 }
      #expect(Set(calls.dropLast()) == ["upload"] && calls.last == "finish", "\(calls)")
    }
  }

  @Test func `a job whose lease is over does not start, and has no outcome`() async throws {
    try await withExecution { scene in
      let outcome = try await scene.run("true", seconds: -1)
      #expect(outcome == nil)
    }
  }

  @Test func `a worker without jobs has no end of its guard's time, which would hit the next one`() async throws {
    try await withExecution { scene in
      let failed = try await scene.run("exit 3", seconds: 60)
      #expect(failed?.exitStatus == 3)
      let lease = ContinuousClock.now + .seconds(6)
      let done = try await scene.run("true", seconds: 6)
      #expect(done?.isSuccess == true)
      try await scene.processes.loop.sleep(for: max(.zero, lease - .now) + .milliseconds(50))
      #expect(await !scene.processes.isPastKillDeadline)
    }
  }
}

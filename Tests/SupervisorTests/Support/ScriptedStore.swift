import EventLoop
import JobFixtures
import Supervisor

@testable import JobModel

/// A store of jobs in memory that refuses what a test says, holds back what it wants to look at, and notes the order of
/// the steps that it was asked for.
actor ScriptedStore: JobStore {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  private var records: [JobID: JobRecord] = [:]
  private var lastPosition: Int64 = 0
  private let changes: Waiters
  nonisolated let time = StoreTime()
  nonisolated let logSignal: ChangeSignal
  /// The steps that were asked for, as "start a", in order.
  private(set) var steps: [String] = []
  /// Answers to the next steps of that name, before the store does anything.
  private var refusals: [String: [JobStoreError]] = [:]
  private var recordIsUnreadable = false
  private var endsAreHeldBack = false
  private var pausedStep: String?
  private var eventLog: ScriptedLog?
  var shared = SharedState()

  init(on loop: EventLoop) {
    self.loop = loop
    changes = Waiters(on: loop)
    logSignal = ChangeSignal(on: loop)
  }

  func history(_ id: JobID) async throws(JobStoreError) -> [JobEvent] { [] }
  func log(
    of node: NodeName, from place: LogPlace, limit: Int, matching filter: EventFilter
  ) async throws(JobStoreError) -> LogPage {
    guard let eventLog else { return LogPage(events: [], last: Int64(records.count), isFull: false) }
    return try await eventLog.read(from: place, limit: limit, matching: filter)
  }

  /// Gives the store an event log that the test writes.
  func useLog() -> ScriptedLog {
    eventLog = ScriptedLog(on: loop, signal: logSignal)
    return eventLog!
  }

  func refuse(_ step: String, _ error: JobStoreError, times: Int = 1) {
    refusals[step, default: []] += Array(repeating: error, count: times)
  }
  func setUnreadable(_ isUnreadable: Bool) { recordIsUnreadable = isUnreadable }
  /// Whether ends are accepted and not written, as while a transaction is under way.
  func holdBackEnds(_ areHeldBack: Bool) {
    endsAreHeldBack = areHeldBack
    changes.resumeAll()
  }
  /// Makes a step such as "start a" wait before it is refused or applied; `nil` lets it go on.
  func pause(_ step: String?) {
    pausedStep = step
    changes.resumeAll()
  }
  func status(_ id: String) -> JobStatus? { records[JobID(trusted: id)]?.status }
  func waitForStep(_ step: String) async { await changes.wait(while: { !steps.contains(step) }) }

  func create(_ record: JobRecord, output: JobOutput?) async throws(JobStoreError) -> JobCreation {
    if let present = records[record.job.id] { return .existed(present) }
    var record = record
    if record.status == .queued { record.position = nextPosition() }
    records[record.job.id] = record
    return .created(record)
  }

  private func nextPosition() -> Int64 {
    lastPosition += 1
    return lastPosition
  }

  func transition(
    _ id: JobID, _ step: JobTransition, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    let name =
      switch step {
      case .enqueue: "enqueue"
      case .start: "start"
      case .spawned: "spawned"
      case .requeue, .interrupt: "requeue"
      case .retryAfterBackoff: "again"
      case .endDelay: "endDelay"
      case .narrowDependencies: "narrow"
      case .retry: "retry"
      case .putBack: "put back"
      case .finish: "finish"
      }
    steps.append("\(name) \(id)")
    changes.resumeAll()
    await changes.wait(while: { pausedStep == "\(name) \(id)" })
    if refusals["\(name) \(id)"]?.isEmpty == false { throw refusals["\(name) \(id)"]!.removeFirst() }
    guard let record = records[id] else { throw .notFound(id) }
    var next = try step.apply(to: record)
    accepted?()
    if name == "finish" { await changes.wait(while: { endsAreHeldBack }) }
    if name == "enqueue" { next.position = nextPosition() }
    records[id] = next
    changes.resumeAll()
    return next
  }

  func record(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    if recordIsUnreadable { throw .unavailable("not now", retryAfterMilliseconds: 1) }
    guard let record = records[id] else { throw .notFound(id) }
    return record
  }

  func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    await changes.wait(while: { records[id]?.status.isFinal == false })
    return try await record(id)
  }

  /// Knows only the filter for a runner's jobs in one status.
  func query(_ query: JobQuery) async throws(JobStoreError) -> JobPage {
    if recordIsUnreadable { throw .unavailable("the disk is gone") }
    if let error = refusals["query"]?.popLast() { throw error }
    let jobs = records.values.filter { $0.job.runner == query.runner && $0.status == query.status }
    return JobPage(jobs: jobs, positions: jobs.map(\.job.id.rawValue), isLast: true)
  }

  // What these tests do not ask for.
  func holder(of key: UniqueKey, runner: RunnerName, besides id: JobID) async throws(JobStoreError) -> JobID? { nil }

  func load(of callerID: String, atMost most: Int) async throws(JobStoreError) -> CallerLoad {
    CallerLoad(jobs: 0, bytes: 0)
  }

  func output(_ id: JobID, attempt: Int?) async throws(JobStoreError) -> JobOutput { throw .notFound(id) }
  func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {}
  func delete(_ id: JobID) async throws(JobStoreError) { throw .notFound(id) }
  func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs] { [:] }
  func countWaiting(of runners: [RunnerName]) -> Int { shared.waiting.count { runners.contains($0.runner) } }
  func countWaiting(of runners: [RunnerName], before position: Int64, priority: Int, atMost limit: Int) -> Int { 0 }
  func backlog(_ queries: [RunnerName: BacklogQuery], limit: Int) -> [RunnerName: BacklogPage] {
    steps.append("page")
    return Dictionary(
      uniqueKeysWithValues: queries.map { runner, query in
        (runner, BacklogPage(query, of: shared.waiting.filter { $0.runner == runner }.map { .init($0) }, limit: limit))
      })
  }
  func blockedJobs(of runner: RunnerName, _ query: BlockedJobQuery, limit: Int) -> [WaitingJob] {
    query.answer(from: shared.waiting.filter { $0.runner == runner }.map { .init($0) }, limit: limit)
  }
  func registeredRunners() async throws(JobStoreError) -> [RegisteredRunner] { [] }
  func save(_ runner: RegisteredRunner) async throws(JobStoreError) {}
  func forget(_ runner: RunnerName) async throws(JobStoreError) {}
  func unavailability() async -> String? { nil }
}

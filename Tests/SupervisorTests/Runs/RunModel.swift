import JobModel
import TestKit

@testable import Jobs
@testable import Registry

/// The jobs of one run, and queues that execute them. A step fails if its payload is "bad".
struct RunState: Sendable {
  static let id = JobID(trusted: "run")

  var jobs: [JobID: Job] = [:]
  var statuses: [JobID: JobStatus] = [:]
  var executions: [Job] = []
  /// The roots of the calls that succeeded.
  var acknowledged: Set<Job> = []
  /// A step whose unique key is taken.
  var refused: JobID?
  var hasQueuedPartialRun = false

  func record(_ id: JobID) -> JobRecord? {
    jobs[id].map { JobRecord(job: $0, status: statuses[id]!, createdAt: Timestamp(milliseconds: 0)) }
  }

  mutating func create(_ job: Job) -> SupervisorError? {
    if let present = jobs[job.id] { return present == job ? nil : .store(.conflict(job.id)) }
    if job.id == refused { return .duplicate(of: JobID(trusted: "other")) }
    (jobs[job.id], statuses[job.id]) = (job, .created)
    return nil
  }

  mutating func queue(_ id: JobID) -> SupervisorError? {
    guard let status = statuses[id] else { return .store(.notFound(id)) }
    guard status == .created else { return nil }
    let isWhole = jobs[Self.id]?.steps?.allSatisfy { jobs[$0] != nil } ?? false
    if id != Self.id, !isWhole { hasQueuedPartialRun = true }
    statuses[id] = .queued
    return nil
  }

  mutating func delete(_ id: JobID) { (jobs[id], statuses[id]) = (nil, nil) }

  /// The queued jobs whose dependencies have ended. A closing job does not wait for a missing step.
  var ready: [JobID] {
    jobs.keys.sorted().filter { id in
      statuses[id] == .queued && jobs[id]!.options!.after.allSatisfy { statuses[$0]?.isFinal ?? (id == Self.id) }
    }
  }

  mutating func end(_ id: JobID) {
    let job = jobs[id]!
    let isReport = id != Self.id && job.options!.onFailure == .run
    let runs = isReport || job.options!.after.allSatisfy { statuses[$0] == .completed }
    if runs, id != Self.id { executions.append(job) }
    statuses[id] = runs && job.payload != "bad" ? .completed : .failed
  }
}

/// Runs calls one read or write at a time, in an order that the seed decides, and crashes them in between.
actor RunModel {
  typealias Call = @Sendable (ModelStores) async throws -> Void

  private(set) var state: RunState
  private var random: SplitMix
  private var paused: [(call: Int, next: CheckedContinuation<Void, Never>)] = []
  private var crashed: Set<Int> = []
  private var scheduler: CheckedContinuation<Void, Never>?

  init(seed: UInt64, refused: JobID? = nil) {
    state = RunState(refused: refused)
    random = SplitMix(seed: seed, stream: "runs")
  }

  /// Returns when the calls have ended and no job can run.
  func play(_ calls: [Call], crashes: Bool) async {
    crashed = []
    for (number, call) in calls.enumerated() {
      let stores = ModelStores(model: self, call: number, isAtomic: Int.random(in: 0..<4, using: &random) == 0)
      await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
        scheduler = continuation
        Task {
          try? await call(stores)
          self.scheduler.take()?.resume()
        }
      }
    }
    while !paused.isEmpty {
      if Bool.random(using: &random), let id = state.ready.randomElement(using: &random) { state.end(id) }
      // Favours the latest call, so that others stall for long.
      let index = Bool.random(using: &random) ? paused.count - 1 : Int.random(in: paused.indices, using: &random)
      let (call, next) = paused.remove(at: index)
      if crashes, Int.random(in: 0..<14, using: &random) == 0 { crashed.insert(call) }
      await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
        scheduler = continuation
        next.resume()
      }
    }
    while let id = state.ready.first { state.end(id) }
  }

  func step<Value: Sendable>(of call: Int, _ body: @Sendable (inout RunState) -> Value) async throws(SupervisorError)
    -> Value
  {
    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
      paused.append((call, continuation))
      scheduler.take()?.resume()
    }
    if crashed.contains(call) { throw .store(.unavailable("crashed")) }
    return body(&state)
  }
}

/// One call's access to a `RunModel`.
struct ModelStores: RunStores {
  let model: RunModel
  let call: Int
  let isAtomic: Bool

  func step<Value: Sendable>(_ body: @Sendable (inout RunState) -> Value) async throws(SupervisorError) -> Value {
    try await model.step(of: call, body)
  }

  private func write(_ jobs: [Job], _ body: @escaping @Sendable (inout RunState, Job) -> SupervisorError?) async
    -> [SupervisorError?]
  {
    var errors: [SupervisorError?] = []
    for job in jobs {
      do throws(SupervisorError) { errors.append(try await step { body(&$0, job) }) } catch { errors.append(error) }
    }
    return errors
  }

  func hasOneStore(for jobs: [Job]) -> Bool { isAtomic }
  func check(_ jobs: [Job]) async -> [SupervisorError?] { jobs.map { _ in nil } }
  func record(_ id: JobID) async throws(SupervisorError) -> JobRecord? { try await step { $0.record(id) } }
  func records(_ ids: [JobID]) async throws(SupervisorError) -> [JobRecord?] {
    var records: [JobRecord?] = []
    for id in ids { records.append(try await record(id)) }
    return records
  }
  func create(steps: [Job]) async -> [SupervisorError?] { await write(steps) { $0.create($1) } }
  func queue(steps: [Job]) async -> [SupervisorError?] { await write(steps) { $0.queue($1.id) } }

  func create(closing job: Job) async throws(SupervisorError) {
    try RunSubmission.throwFirst(await create(steps: [job]))
  }

  func snapshot(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> RunControl.Snapshot {
    guard let closing = try await record(id) else { throw .store(.notFound(id)) }
    var run = RunControl.Snapshot(closing: closing)
    for step in closing.job.steps ?? [] {
      if let found = try await record(step) { run.steps.append(found) } else { run.missing.append(step) }
    }
    return run
  }

  func submitTogether(_ jobs: [Job]) async -> [SupervisorError?] {
    await write([jobs[0]]) { state, _ in
      var next = state
      for job in jobs { if let error = next.create(job) { return error } }
      for job in jobs { _ = next.queue(job.id) }
      state = next
      return nil
    }
  }

  func rollBack(steps: [Job]) async {
    for job in steps {
      try? await step { state -> Void in if state.statuses[job.id] == .created { state.delete(job.id) } }
    }
  }

  func stop(steps: [JobRecord], of scope: JobScope) async throws(SupervisorError) {
    for id in steps.reversed().map(\.job.id) {
      try await step { state -> Void in if state.statuses[id]?.isFinal == false { state.statuses[id] = .failed } }
    }
  }

  func change(_ closing: Job, _ change: ClosingChange) async throws(SupervisorError) {
    if change == .start { return try RunSubmission.throwFirst(await queue(steps: [closing])) }
    precondition(change == .delete)
    try await step { $0.delete(closing.id) }
  }
}

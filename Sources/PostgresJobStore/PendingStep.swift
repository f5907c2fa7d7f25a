import JobModel
import JobStoreSupport

/// An accepted change to one job that is not committed yet, and the caller that waits for it.
struct PendingStep: QueuedStep {
  enum Kind {
    case create(JobRecord, JobOutput?)
    case transition(JobTransition)
    case delete

    /// Whether the step can make its job hold a unique key.
    var takesKey: Bool {
      switch self {
      case .create, .transition(.enqueue), .transition(.retry): true
      default: false
      }
    }

    /// Returns a new `token`. The starts of a window have the same, which tells a later owner that they share a slot.
    func makeToken() -> Int64 {
      if case .transition(.start(_, _, let window?)) = self { return Int64(bitPattern: window.bits) }
      return .random(in: .min ... .max)
    }
  }
  let id: JobID
  let kind: Kind
  /// A sequence number that increases in request order.
  let number: UInt64
  /// Stored in the job's row, so that a retry after a lost response can detect that the step was applied.
  let token: Int64
  let caller: StepCaller
  /// Whether another node owns the job's runner and must be notified of the job (`Arrivals`).
  var isForOwner = false
  /// The unique key that must be free when the step is applied.
  var key: KeyClaim?
  /// Shared by the steps of an atomic submission, which are adjacent in the queue, and succeed or fail together.
  var group: UInt64?
  /// The requesting API key, as the job's events name it; empty for a node's own actions.
  var who = JobEvent.caller
  var ending: EndDetails?
  /// `JobStep.runner`. It is wrong if the job was deleted, and submitted to another runner.
  var expectedRunner: RunnerName?
  /// Whether the step was sent before and its outcome is unknown.
  var isInDoubt = false
  /// How often the step was queued again after a failure.
  var resends = 0
  /// Whether the server last rejected the step for a reason that did not apply to a `TrialWrite`.
  var wasSingledOut = false

  /// The runner to lock; `nil` if the database has to look it up. A wrong expectation is not repeated.
  var runner: RunnerName? {
    if case .create(let record, _) = kind { record.job.runner } else { resends == 0 ? expectedRunner : nil }
  }

  var operation: WriteHealth.Operation {
    switch kind {
    case .create: .create
    case .transition: .transition
    case .delete: .delete
    }
  }

  func refuse(_ error: JobStoreError) { caller.resume(returning: .failure(error)) }

  /// Whether the step is retried until the database accepts it.
  ///
  /// A job's end must not be lost. A start is retried too: if it were reported as failed although it had committed, the
  /// job would be marked as running while nothing runs it.
  var isEssential: Bool {
    switch kind {
    case .transition(.start): true
    case .transition(let transition): transition.isEssential
    case .create, .delete: false
    }
  }

  var isInterruption: Bool { if case .transition(.interrupt) = kind { true } else { false } }
  var isCreation: Bool { if case .create = kind { true } else { false } }

  /// A copy marked as sent with an unknown outcome.
  var markedInDoubt: PendingStep {
    var step = self
    step.isInDoubt = true
    return step
  }

  /// Returns a step of another kind for the same job and caller.
  func replaced(by kind: Kind) -> PendingStep {
    PendingStep(id: id, kind: kind, number: number, token: token, caller: caller, who: who, ending: ending)
  }

  /// The approximate size of the step's data. The constants estimate fixed overhead, and a finished job's output
  /// counts twice to allow for its result.
  var bytes: Int {
    switch kind {
    case .create(let record, let output):
      500 + record.job.payload.utf8.count + record.job.callerID.utf8.count + record.job.contextID.utf8.count
        + record.job.environment.reduce(0) { $0 + 8 + $1.key.rawValue.utf8.count + $1.value.utf8.count }
        + (output.map { $0.stdout.count + $0.stderr.count } ?? 0)
    case .transition(.finish(_, _, let output, _)): 500 + 2 * (output.map { $0.stdout.count + $0.stderr.count } ?? 0)
    default: 200
    }
  }
}

extension ArraySlice<PendingStep> {
  /// The first step, or its whole group. No transaction has only a part of such a unit.
  var firstUnit: Self {
    guard let group = first?.group else { return prefix(1) }
    return prefix { $0.group == group }
  }
}

/// The caller waiting for a step. It is resumed once, on the loop. After a timeout or at shutdown, that happens before
/// the database responds, and the later result is ignored.
final class StepCaller: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.
  private var waiter: StepWaiter?
  /// The first result. A group's caller awaits only the last step, and reads the others here.
  private(set) var result: Result<JobRecord, JobStoreError>?

  init(_ waiter: StepWaiter?) { self.waiter = waiter }

  func resume(returning result: Result<JobRecord, JobStoreError>) {
    if self.result == nil { self.result = result }
    waiter.take()?.resume(returning: result)
  }
}

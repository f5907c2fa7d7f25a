import EventLoop

/// The owner's side of an attempt, from the moment its job leaves the queue until its end is on disk.
struct HeldAttempt {
  enum Phase {
    /// Its start is being written.
    case starting
    case running(JobRecord)
    /// Its end is being written: too late to stop it.
    case ending
    /// The job is queued in the store, and returns to the backlog with this ticket.
    case requeued(Backlog.Ticket)
    case notExecuted(NotExecuted)
  }

  /// Where it is executed.
  enum Site {
    case local(Attempt, Task<Void, Never>)
    /// A peer or worker has asked for it, and gets a lease once the start is on disk.
    case fetched
    case leased(LeasedWork)
  }

  /// Why it is to end early.
  enum Stop {
    /// The job is to fail. `key` names the API key that asked for that.
    case requested(String, key: String?)
    case shutdown(String)
    /// The node has lost its lease on a shared store.
    case fenced(String)

    var reason: String {
      switch self {
      case .requested(let reason, _), .shutdown(let reason), .fenced(let reason): reason
      }
    }
  }

  var phase = Phase.starting
  var site = Site.fetched
  private(set) var stop: Stop?
  /// Set while it has one of the node's slots.
  var slot: NodeSlots.Claim?
  /// For the calls that stop it: whether this attempt has ended the job in the store.
  var outcome: Promise<Bool>?

  var local: Attempt? { if case .local(let attempt, _) = site { attempt } else { nil } }
  var lease: LeasedWork? { if case .leased(let work) = site { work } else { nil } }
  var mustFail: Bool { if case .requested? = stop { true } else { false } }
  var stoppedBy: String? { if case .requested(_, let key)? = stop { key } else { nil } }

  var isEnding: Bool {
    switch phase {
    case .starting, .running, .notExecuted: false
    case .ending, .requeued: true
    }
  }

  /// The first request wins, but a client's overrides the node's own.
  mutating func request(_ new: Stop) {
    if case .requested = new, !mustFail { stop = new } else { stop = stop ?? new }
  }

  /// Returns the transition that ends an attempt without a lease. A job that ended by itself keeps its outcome, even if
  /// it was asked to stop meanwhile.
  func step(after report: AttemptReport, _ record: JobRecord, _ settings: RunnerSettings, at now: Timestamp)
    -> JobTransition?
  {
    func usual(_ end: AttemptEnd) -> JobTransition? {
      end.step(
        for: record, settings, output: report.output, loss: "its node stopped while it ran",
        fraction: .random(in: 0..<1), at: now)
    }
    guard let stop, let step = usual(report.end) else { return usual(report.end) }
    let failure = JobTransition.finish(.failed, .error(stop.reason), report.output, at: now)
    switch (stop, report.end) {
    case (.requested, .finished) where step.isEnd: return step
    case (.requested, _): return failure
    case (.fenced, .interrupted): return usual(.expired).map { $0.isEnd ? failure : $0 }
    default: return step
    }
  }
}

/// Why a job that left the backlog for a runner was not executed.
enum NotExecuted: Error {
  /// It was stopped or deleted while it waited, or its runner has another owner now.
  case gone
  /// The store or the machine cannot start it now. It keeps its position, and its queue is on hold (`StartGate`).
  case waits(StartHolds.Cause, reason: String, pause: Duration? = nil)
  /// The store has it as running: an earlier instance of this runner started it and is about to finish or requeue it.
  case runsElsewhere
}

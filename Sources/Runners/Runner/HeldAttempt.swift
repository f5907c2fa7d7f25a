import EventLoop

/// The owner's side of an attempt, from the moment its job leaves the queue until its end is on disk.
package struct HeldAttempt {
  package enum Phase {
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

  package var ticket: Backlog.Ticket
  package var phase = Phase.starting
  var site = Site.fetched
  private(set) var stop: AttemptStop?
  /// Set while it has one of the node's slots.
  var slot: Slot?
  /// For the calls that stop it: whether this attempt has ended the job in the store.
  var outcome: Promise<Bool>?

  init(_ ticket: Backlog.Ticket) { self.ticket = ticket }

  var local: Attempt? { if case .local(let attempt, _) = site { attempt } else { nil } }
  package var lease: LeasedWork? { if case .leased(let work) = site { work } else { nil } }
  var mustFail: Bool { if case .requested? = stop { true } else { false } }
  var stoppedBy: String? { if case .requested(_, _, let key)? = stop { key } else { nil } }

  var isEnding: Bool {
    switch phase {
    case .starting, .running, .notExecuted: false
    case .ending, .requeued: true
    }
  }

  /// The first request wins, but a client's overrides the node's own.
  mutating func request(_ new: AttemptStop) {
    if case .requested = new, !mustFail { stop = new } else { stop = stop ?? new }
  }
}

/// Why a job that left the backlog for a runner was not executed.
package enum NotExecuted: Error {
  /// It was stopped or deleted while it waited, or its runner has another owner now.
  case gone
  /// The store or the machine cannot start it now. It keeps its position, and its queue is on hold (`StartGate`).
  case waits(StartHolds.Cause, reason: String, pause: Duration? = nil)
  /// Its runner was paused while its start was being written.
  case paused
  /// The store has it as running: an earlier instance of this runner started it and is about to finish or requeue it.
  case runsElsewhere
}

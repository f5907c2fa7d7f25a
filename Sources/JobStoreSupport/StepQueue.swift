import JobModel

/// A step is one requested change to a job: its creation, a transition or its deletion. A caller waits for it.
public protocol QueuedStep: Sendable {
  /// Fails the caller with `error`.
  func refuse(_ error: JobStoreError)
}

extension JobTransition {
  /// Whether it records something that has already happened to an attempt, so that a store must retry it until it is
  /// written.
  public var isEssential: Bool {
    switch self {
    case .finish, .requeue, .interrupt, .retryAfterBackoff, .putBack, .spawned: true
    case .enqueue, .start, .endDelay, .narrowDependencies, .retry: false
    }
  }
}

/// Steps that are not stored yet, in the order of their requests.
///
/// This is group commit: while one transaction is under way, the steps for the next one gather, so that its fsync is
/// shared by all callers.
public struct StepQueue<Step: QueuedStep>: Sendable {
  /// The steps of the next transactions.
  public private(set) var waiting: [Step] = []
  /// The steps of the transaction that is under way.
  public private(set) var inFlight: [Step] = []

  /// Creates an empty queue with no transaction in flight.
  public init() {}

  /// Whether no step is waiting or in flight.
  public var isEmpty: Bool { waiting.isEmpty && inFlight.isEmpty }
  /// The oldest step, whether in flight or waiting.
  public var first: Step? { inFlight.first ?? waiting.first }

  /// Appends a step for a later transaction.
  public mutating func add(_ step: Step) { waiting.append(step) }

  /// Moves up to `count` of the oldest waiting steps to `inFlight`.
  /// - Precondition: no transaction is in flight.
  public mutating func begin(upTo count: Int = .max) {
    precondition(inFlight.isEmpty, "a transaction began while another was in flight")
    if count >= waiting.count { return swap(&inFlight, &waiting) }
    inFlight = Array(waiting.prefix(count))
    waiting.removeFirst(count)
  }

  /// Clears `inFlight`, whether or not the transaction committed. Frees the storage of a large transaction.
  public mutating func end() { inFlight.removeAll(keepingCapacity: inFlight.count < 1024) }

  /// Queues steps of the current transaction again, ahead of all that wait.
  public mutating func putBack(_ steps: [Step]) { waiting = steps + waiting }

  /// Fails the waiting steps with `error` and removes them.
  /// - Parameter isKept: whether a step stays queued instead; called once per step, in order.
  public mutating func refuse(_ error: JobStoreError, unless isKept: (Step) -> Bool = { _ in false }) {
    waiting = waiting.filter { step in
      if isKept(step) { return true }
      step.refuse(error)
      return false
    }
  }
}

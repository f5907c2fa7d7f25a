import JSONRPC
import JobModel

/// How far a plan is, and the rules by which it moves on. Each step can be repeated, so any node can continue from here.
package struct PlanProgress: Hashable, Sendable {
  /// A plan passes the steps up to `pruning` in this order.
  package enum Step: String, Comparable, CaseIterable, Sendable {
    case locking
    /// Writes the runners' settings, and waits for the nodes' trees.
    case preparing
    /// Updates the services without code, which a migration may need.
    case updatingStores = "updating_stores"
    case migrating, updating
    /// Writes templates and schedules, and makes the releases the current ones.
    case committing
    case pruning
    /// Writes the former definitions back.
    case undoing
    /// Waits for the restored services.
    case restoring
    case unlocking, ended

    private var position: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    fileprivate var successor: Step { Self.allCases[min(position + 1, Self.allCases.count - 1)] }
    package static func < (a: Step, b: Step) -> Bool { a.position < b.position }
  }

  package enum Outcome: String, Sendable {
    case succeeded
    /// It was undone.
    case failed
    /// It has failed, and its changes are in force.
    case halted
    /// Another plan was in its way, and it has changed nothing.
    case withdrawn
  }

  package struct Failure: Hashable, Sendable {
    package let reason: String
    /// The runner that the reason is about; `nil` if it may name any of the plan's.
    package let runner: RunnerName?
    /// Whether a user has asked for the undo.
    package var isRequested = false

    package init(_ reason: String, of runner: RunnerName? = nil) {
      (self.reason, self.runner) = (reason.shortened(toBytes: 8192), runner)
    }

    package static func requested(by key: String) -> Failure {
      var failure = Failure("\(key) has rolled the deployment back")
      failure.isRequested = true
      return failure
    }
  }

  package private(set) var step = Step.locking
  /// It is known from `unlocking` on.
  package private(set) var outcome: Outcome?
  package private(set) var failure: Failure?
  /// The step that has failed. Later ones have written nothing.
  package private(set) var failedStep: Step?
  /// Why the former definitions could not be written back.
  package private(set) var undoError: String?
  package var notes: [String] = []
  /// The services that did not work before the plan, and so cannot fail it.
  package var broken: Set<ServiceName> = []
  package private(set) var endedAt: Timestamp?

  package init() {}

  /// The progress of a change that was written without steps.
  init(succeededAt time: Timestamp) { (step, outcome, endedAt) = (.ended, .succeeded, time) }

  /// The outcome, once the plan no longer holds its runners.
  package var finalOutcome: Outcome? { step == .ended ? outcome : nil }

  /// Whether a user's request makes the plan turn back from here.
  package var heedsUndoRequest: Bool {
    (.preparing ... .updating).contains(step) && step != .migrating || finalOutcome == .halted
  }

  package mutating func complete(at now: Timestamp) {
    switch step {
    case .pruning: (step, outcome) = (.unlocking, .succeeded)
    case .restoring: (step, outcome) = (.unlocking, .failed)
    case .unlocking: (step, endedAt) = (.ended, now)
    default: step = step.successor
    }
  }

  /// - Parameter keeps: whether the plan halts instead of undoing itself.
  package mutating func fail(_ cause: Failure, keeps: Bool) {
    switch step {
    case .locking: (step, outcome, failure) = (.unlocking, .withdrawn, cause)
    case .preparing, .updatingStores, .migrating, .updating, .committing:
      (failure, failedStep) = (cause, step)
      (step, outcome) = keeps && !cause.isRequested ? (.unlocking, .halted) : (.undoing, nil)
    // The release is in force, and what remains can be pruned by another `apply`.
    case .pruning: (step, outcome, failure) = (.unlocking, .succeeded, cause)
    case .undoing: (step, outcome, undoError) = (.unlocking, .halted, cause.reason)
    case .restoring:
      notes.append(cause.reason)
      (step, outcome) = (.unlocking, .failed)
    case .unlocking: break
    case .ended:
      guard outcome == .halted, cause.isRequested else { return }
      (step, outcome, undoError, endedAt, notes) = (.undoing, nil, nil, nil, [])
    }
  }

  init?(_ json: JSON?) {
    guard let json, let step = Step(rawValue: json["step"]?.stringValue ?? "") else { return nil }
    self.step = step
    outcome = json["outcome"]?.stringValue.flatMap(Outcome.init)
    failure = json["error"]?.stringValue.map {
      Failure($0, of: json["error_runner"]?.stringValue.map(RunnerName.init(trusted:)))
    }
    failure?.isRequested = json["requested"] == true
    (failedStep, undoError) = (json["failed_step"]?.stringValue.flatMap(Step.init), json["undo_error"]?.stringValue)
    notes = json["notes"]?.strings ?? []
    broken = Set((json["broken"]?.strings ?? []).map(ServiceName.init(trusted:)))
    endedAt = json["ended_at"]?.intValue.map { Timestamp(milliseconds: $0) }
    if step >= .unlocking, outcome == nil { return nil }
  }

  var stored: JSON {
    [
      "step": .string(step.rawValue), "outcome": JSON(text: outcome?.rawValue), "error": JSON(text: failure?.reason),
      "error_runner": JSON(text: failure?.runner?.rawValue), "requested": .bool(failure?.isRequested == true),
      "failed_step": JSON(text: failedStep?.rawValue), "undo_error": JSON(text: undoError),
      "notes": JSON(strings: notes), "broken": JSON(strings: broken.sorted().map(\.rawValue)),
      "ended_at": endedAt.map { .int($0.milliseconds) } ?? .null,
    ]
  }
}

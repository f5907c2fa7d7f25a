/// Whether a running node holds its jobs back for a move. Times are readings of its monotonic clock.
struct MovePause: Hashable {
  private enum State: Hashable {
    case free
    /// It ends by itself, so that a command that is killed leaves nothing paused.
    case paused(until: Duration)
    /// The attempt may be committed at any time, so only its ledger or its coordinator can end this.
    case bound(attempt: Int, until: Duration)
  }

  private var state = State.free
  /// How long a node waits for the command's next call, and for the decision.
  let patience: Duration

  init(patience: Duration) { self.patience = patience }

  var holdsJobs: Bool { state != .free }

  /// The attempt to which the node is bound.
  var attempt: Int? { if case .bound(let attempt, _) = state { attempt } else { nil } }

  mutating func renew(at now: Duration) { if attempt == nil { state = .paused(until: now + patience) } }

  /// Call this before checking that the node is idle, so that no job starts after the check.
  /// - Returns: `false` if the node is not paused, or is bound already.
  mutating func bind(to attempt: Int, at now: Duration) -> Bool {
    guard case .paused = state else { return false }
    state = .bound(attempt: attempt, until: now + patience)
    return true
  }

  /// Ends the pause, unless the node is bound to another attempt than this one, which will never be committed.
  mutating func release(_ failed: Int?) { if attempt == nil || attempt == failed { state = .free } }

  mutating func expire(at now: Duration) { if case .paused(let end) = state, now >= end { state = .free } }

  /// Whether the node should try to abort its attempt.
  func isOverdue(at now: Duration) -> Bool { if case .bound(_, let end) = state { now >= end } else { false } }
}

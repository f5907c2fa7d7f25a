import JobModel

/// Tracks the jobs that other nodes enqueued for this node's runners, until this node has read them from the store.
///
/// Another node enqueues a job itself if it reaches the database but not the runner's owner.
///
/// The enqueuing node locks the runner's row, which excludes concurrent steps of the owner, and raises the row's
/// `last_arrival` to at least the job's position. The owner reads that row in each transaction for the runner's jobs,
/// so it learns of the job before it responds to any later request.
struct Arrivals {
  private struct Known {
    /// The highest `last_arrival` that was read from the runner's row.
    var last: Int64
    /// This node knows every job up to this position.
    var floor: Int64
  }
  /// A range of positions whose jobs have not been read yet.
  struct UnreadRange {
    let runner: RunnerName
    let after: Int64
    let upTo: Int64
  }
  private var runners: [RunnerName: Known] = [:]
  /// The runners that have unread jobs.
  private var incomplete: Set<RunnerName> = []

  /// Starts tracking a runner that this process has just claimed and whose jobs it reads next.
  /// - Parameters:
  ///   - last: the `last_arrival` of the runner's row.
  ///   - backlogEnd: the position of its last waiting job, so that the first arrival does not fetch the whole backlog.
  mutating func begin(_ runner: RunnerName, last: Int64, backlogEnd: Int64 = 0) {
    if runners[runner] == nil { runners[runner] = Known(last: last, floor: max(last, backlogEnd)) }
  }

  mutating func forget(_ runner: RunnerName) {
    runners[runner] = nil
    incomplete.remove(runner)
  }

  /// Records the `last_arrival` read from a runner's row.
  /// - Returns: the position after which jobs are unread, or `nil` if nothing new has arrived.
  mutating func saw(_ last: Int64, of runner: RunnerName) -> Int64? {
    guard let known = runners[runner], last > known.last else { return nil }
    runners[runner]!.last = last
    incomplete.insert(runner)
    return known.floor
  }

  /// Records that this process enqueued a job. Advances the floor unless earlier arrivals are still unread.
  mutating func assigned(_ position: Int64, of runner: RunnerName) {
    guard let known = runners[runner], !incomplete.contains(runner) else { return }
    runners[runner]!.floor = max(known.floor, position)
  }

  /// The next range to read, if any.
  var unread: UnreadRange? {
    guard let runner = incomplete.first, let known = runners[runner] else { return nil }
    return UnreadRange(runner: runner, after: known.floor, upTo: known.last)
  }

  /// Marks a range as read.
  /// - Returns: whether its runner has no unread jobs left.
  mutating func markRead(_ unread: UnreadRange) -> Bool {
    guard let known = runners[unread.runner] else { return true }
    runners[unread.runner]!.floor = max(known.floor, unread.upTo)
    guard unread.upTo >= known.last else { return false }
    incomplete.remove(unread.runner)
    return true
  }
}

import EventLoop

/// The latest failures in a row of a runner, or of one of its tasks or steps.
struct JobStreak {
  struct Failure {
    let job: JobID
    /// The failures of one array or pipeline count once.
    let group: [UInt8]
    let task: String?
    let reason: FailureReason
  }

  private static let threshold = 10
  private static let patience = Duration.seconds(TestDelays.capped(60))
  private static let lifetime = Duration.seconds(3600)

  private var latest: [Failure] = []
  private let start: ContinuousClock.Instant
  private(set) var failedAt: ContinuousClock.Instant
  /// What an earlier owner or process has reported, which stands until this one has seen enough failures.
  private let inherited: Problem?
  var isOpen: Bool

  init(continuing known: Problem? = nil, at now: ContinuousClock.Instant) {
    (start, failedAt, inherited, isOpen) = (now, now, known, known != nil)
  }

  mutating func add(_ failure: Failure, at now: ContinuousClock.Instant) {
    failedAt = now
    if latest.contains(where: { $0.group == failure.group }) { return }
    if latest.count == Self.threshold { latest.removeFirst() }
    latest.append(failure)
  }

  var isOfOneTask: Bool { latest.allSatisfy { $0.task != nil && $0.task == latest[0].task } }

  func isDue(at now: ContinuousClock.Instant) -> Bool { latest.count == Self.threshold && now - start >= Self.patience }

  /// A shorter streak stays, because jobs may be rarer or slower than one an hour.
  func hasExpired(at now: ContinuousClock.Instant) -> Bool {
    (isOpen || latest.count == Self.threshold) && now - failedAt >= Self.lifetime
  }

  func problem(about subject: String, of runner: RunnerName) -> Problem? {
    guard isOpen, latest.count == Self.threshold else { return inherited }
    let patterns = latest.map(\.reason.pattern)
    let (count, index) = patterns.indices.map { index in (patterns.count { $0 == patterns[index] }, index) }.max(by: <)!
    let example = latest[index]
    return Problem(
      .jobsFailing, subject: subject, runner: runner,
      cause: "the last \(latest.count) have failed, \(count == latest.count ? "all" : "\(count)") with: "
        + example.reason.text + (example.task.map { " (task \($0))" } ?? ""),
      remedy: "see `job show \(example.job)`, correct the cause, and repeat the jobs with `job retry`")
  }
}

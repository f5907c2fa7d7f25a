/// Decides when a webhook's next request may start. Times are measured from any fixed instant.
struct DeliveryPace {
  /// How often people get a message about jobs once `burst` is used up; `nil` for a receiver that is a program.
  private let interval: Duration?
  /// No request starts before this time.
  private var heldUntil = Duration.zero
  /// Whether the receiver was overloaded, and has accepted nothing since.
  private var isProbing = false
  /// The pause after each response, for a receiver that limits its rate.
  private var spacing = Duration.zero
  /// The successes since the latest status 429; `nil` before the first.
  private var streak: Int?
  /// When the whole `burst` is available again.
  private var refilledAt = Duration.zero
  /// Leaves gaps for the alerts of other nodes, which share the receiver's limit.
  private var jobsHeldUntil = Duration.zero

  private static let burst = 5
  /// The longest backlog that people get as separate messages.
  static let maximumSeparate = 3

  init(interval: Duration?) { self.interval = interval }

  var maximumRequests: Int { interval != nil || isProbing || spacing > .zero ? 1 : 8 }

  func start(isUrgent: Bool) -> Duration {
    if isUrgent { return heldUntil }
    guard let interval else { return max(heldUntil, jobsHeldUntil) }
    return max(heldUntil, jobsHeldUntil, refilledAt - interval * (Self.burst - 1))
  }

  /// Whether that many waiting messages about jobs go out as one.
  func combines(jobs count: Int, at now: Duration) -> Bool {
    guard let interval else { return false }
    return count > Self.maximumSeparate || refilledAt - interval * (Self.burst - count) > now
  }

  /// Records the end of a request that reported `jobs` jobs.
  mutating func record(_ failure: DeliveryFailure?, jobs: Int, at now: Duration) {
    if let failure {
      if let hold = failure.hold { (heldUntil, isProbing) = (max(heldUntil, now + hold), true) }
      if failure.isRateLimit { slowDown() }
    } else if heldUntil <= now {
      isProbing = false
      speedUp()
    }
    heldUntil = max(heldUntil, now + (interval == nil ? spacing : .seconds(1)))
    guard jobs > 0 else { return }
    guard let interval else {
      // A peer retries its alert every second, and would otherwise always lose to this backlog.
      if failure == nil, spacing >= .seconds(1), let streak, streak % 3 == 0 {
        jobsHeldUntil = now + .milliseconds(2100)
      }
      return
    }
    if jobs > 1 || failure != nil { jobsHeldUntil = now + .seconds(3) }
    if failure == nil { refilledAt = min(max(refilledAt, now) + interval, now + interval * Self.burst) }
  }

  /// One refusal may be chance. A second after a few successes shows the receiver's rate.
  private mutating func slowDown() {
    if spacing > .zero {
      spacing = min(spacing * 2, .seconds(1))
    } else if let streak, (1...10).contains(streak) {
      spacing = Duration.seconds(1) / streak
    }
    streak = 0
  }

  private mutating func speedUp() {
    guard let earlier = streak else { return }
    streak = earlier + 1
    if earlier % 10 == 9 { spacing = spacing > .milliseconds(50) ? spacing / 2 : .zero }
  }
}

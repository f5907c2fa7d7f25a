/// Detects a dead client: one interval of silence calls for a ping, and two for a disconnect. Times are milliseconds.
struct Heartbeat {
  enum Action { case ping, disconnect }

  private let interval: UInt64
  private var lastActivity: UInt64
  private var isPinged = false

  init(interval: UInt64, now: UInt64) {
    self.interval = interval
    lastActivity = now
  }

  mutating func reset(now: UInt64) { self = Heartbeat(interval: interval, now: now) }

  mutating func check(now: UInt64) -> Action? {
    let silence = now - min(now, lastActivity)
    if silence >= 2 * interval { return .disconnect }
    guard silence >= interval, !isPinged else { return nil }
    isPinged = true
    return .ping
  }
}

import EventLoop

extension Timer {
  /// Schedules the timeout of a request to the database.
  ///
  /// After the node itself has stalled, timers fire before sockets are read, although the response may have arrived
  /// long ago. So a timeout that fires late is extended by its lateness, up to a second.
  func schedule(timeout: Duration, _ expired: @escaping () -> Void) {
    let due = ContinuousClock.now + timeout
    schedule(after: timeout) { [weak self] in
      self?.schedule(after: min(max(due.duration(to: .now), .milliseconds(1)), .seconds(1)), expired)
    }
  }
}

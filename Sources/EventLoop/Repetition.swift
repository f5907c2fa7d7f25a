import Logging

/// Something that lets time pass: the loop, or a virtual clock in a test.
package protocol SleepClock: Sendable {
  var taskFailures: TaskFailures { get }
  func sleep(for time: Duration) async throws(CancellationError)
}

extension EventLoop: SleepClock {}

extension SleepClock {
  /// Runs `pass` after each pause, until the task is cancelled.
  /// - Parameters:
  ///   - interval: the pause between two passes. It is evaluated for each.
  ///   - first: the pause before the first pass, if that differs.
  package func repeating(every interval: @autoclosure () -> Duration, first: Duration? = nil, _ pass: () async -> Void)
    async
  {
    if let first {
      if first > .zero, (try? await sleep(for: first)) == nil { return }
      await pass()
    }
    while (try? await sleep(for: interval())) != nil { await pass() }
  }

  /// Likewise for a pass that can fail. A failure is noted in `taskFailures`, and logged unless the previous pass
  /// failed in the same way.
  /// - Parameter purpose: completes "cannot …".
  package func repeating(
    _ purpose: String, every interval: @autoclosure () -> Duration, first: Duration? = nil, logger: Logger,
    isRetention: Bool = false, _ pass: () async throws -> Void
  ) async {
    var lastFailure: String?
    var pause: Duration { lastFailure == nil ? interval() : min(interval(), TaskFailures.longestRetryDelay) }
    await repeating(every: pause, first: first) {
      do {
        try await pass()
        if lastFailure.take() != nil { taskFailures.noteSuccess(to: purpose) }
      } catch {
        let reason = "\(error)"
        if Task.isCancelled { return }
        // A pass of retention may be slow to fail. Other passes may wait for hours before they return.
        if isRetention {
          taskFailures.noteFailure(to: purpose, reason, isRetention: true)
        } else {
          taskFailures.noteRetry(to: purpose, reason)
        }
        guard reason != lastFailure else { return }
        lastFailure = reason
        logger.warning("cannot \(purpose), trying again later", metadata: ["reason": "\(reason)"])
      }
    }
  }
}

/// The pause between tries, which doubles up to a limit.
package struct RetryDelay: Hashable, Sendable {
  private let first, limit: Duration
  /// What `next` will return.
  package private(set) var current: Duration

  package init(from first: Duration, upTo limit: Duration) { (self.first, self.limit, current) = (first, limit, first) }

  /// Returns the current pause, and doubles it for the next try.
  @discardableResult
  package mutating func next() -> Duration {
    defer { current = min(current * 2, limit) }
    return current
  }

  /// Begins again with the shortest pause, after a success.
  package mutating func reset() { current = first }
}

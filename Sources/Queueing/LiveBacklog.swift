import EventLoop
import JobModel
import Logging

/// The `Backlog` that a `JobQueue` shares with the parts that keep it up to date.
final class LiveBacklog: @unchecked Sendable {
  // @unchecked: only actors that run on `loop` use it.

  let loop: EventLoop
  var backlog: Backlog
  var isClosed = false
  /// Whether the last read of the store failed.
  var isUnreadable = false
  /// The event that a part has changed the backlog, so that jobs may be able to start.
  var changed: @Sendable () -> Void = {}
  private let name: QueueName
  private let logger: Logger

  init(_ backlog: Backlog, of name: QueueName, loop: EventLoop, logger: Logger) {
    self.backlog = backlog
    self.name = name
    self.loop = loop
    self.logger = logger
  }

  /// Reads the backlog in place. A plain call of one of its members first copies it, at about 2,000 instructions.
  @inline(__always)
  func inspect<Value>(_ body: (inout Backlog) -> Value) -> Value { body(&backlog) }

  /// Returns a blocked job's ticket, unless it was withdrawn or retried since.
  func dependent(at place: DependencyOutcomes.Place) -> Backlog.Ticket? {
    backlog.waiting.dependent(place.id).flatMap { $0.position == place.position ? $0 : nil }
  }

  /// Logs the first of a series of failed reads, and waits before the next attempt.
  func pause(after error: JobStoreError) async {
    if !isUnreadable {
      logger.warning(
        "cannot read the jobs of a queue, trying again", metadata: ["queue": "\(name)", "reason": "\(error)"])
    }
    loop.taskFailures.noteRetry(to: "read the jobs of a queue", "\(error)")
    isUnreadable = true
    try? await loop.sleep(for: .milliseconds(200))
  }

}

import Cluster
import EventLoop

/// An ordered stream of one job's events and output, which ends with the job.
public actor JobFeed {
  /// One update: an event or a chunk of output.
  public enum Update: Hashable, Sendable {
    case event(LoggedEvent)
    case output(OutputPart)
  }

  private let registry: RunnerRegistry
  public nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let id: JobID
  private let scope: JobScope
  private var filter = EventFilter()
  /// Where the next poll of the event logs resumes.
  private var cursor: String?
  /// The next request for output; its offsets advance as output is received.
  private var request = OutputRequest(stdout: 0, stderr: 0, limit: 1 << 16)
  private var updates: [Update] = []
  /// The job's final event, held back until all output has been delivered.
  private var end: LoggedEvent?
  private var hasDeliveredEnd = false

  /// The timeout of one long poll, after which it is repeated.
  private static let pollTimeout = Duration.seconds(30)

  /// Creates a feed that starts with the job's current state and all its output so far.
  public init(_ registry: RunnerRegistry, _ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    self.registry = registry
    self.id = id
    self.scope = scope
    filter.job = id
    // Get the cursor first, so that an event between the two reads is duplicated rather than lost.
    cursor = try await registry.eventLogs.events(after: nil, EventFilter(), limit: 1, waiting: .zero).cursor
    let details = try await registry.jobs.details(id, of: scope)
    guard let last = details.history.lastTransition else { return }
    let event = entry(last, of: details.record.job)
    if details.record.status.isFinal { end = event } else { updates = [.event(event)] }
  }

  /// Waits for what comes next; `nil` once the job has ended, or the task is cancelled.
  public func next() async throws(SupervisorError) -> Update? {
    while updates.isEmpty, !hasDeliveredEnd, !Task.isCancelled {
      if let end {
        if end.event.kind != .deleted {
          let part = try await output(waiting: .zero)
          advanceOffsets(part)
          if !part.isEmpty { return .output(part) }
        }
        hasDeliveredEnd = true
        return .event(end)
      }
      try await wait()
    }
    return updates.isEmpty ? nil : updates.removeFirst()
  }

  private enum PollResult: Sendable {
    case events(EventPage)
    case output(OutputPart)
    case failed(SupervisorError)
  }

  /// Polls events and output concurrently and takes the first response; the next call repeats the other request.
  private func wait() async throws(SupervisorError) {
    let (registry, cursor, filter) = (registry, cursor, filter)
    let found = await withTaskGroup(of: PollResult.self) { group in
      group.addTask {
        do throws(SupervisorError) {
          return .events(
            try await registry.eventLogs.events(after: cursor, filter, limit: 100, waiting: Self.pollTimeout))
        } catch {
          return .failed(error)
        }
      }
      group.addTask {
        do throws(SupervisorError) { return .output(try await self.output(waiting: Self.pollTimeout)) } catch {
          return .failed(error)
        }
      }
      let first = await group.next()!
      group.cancelAll()
      // Keep the progress of a poll that found no event. Otherwise each chunk of output would make the next poll scan
      // the logs from the same old position.
      if case .events(let page)? = await group.next(), page.events.isEmpty { self.cursor = page.cursor }
      return first
    }
    switch found {
    case .failed(let error): throw error
    case .output(let part):
      advanceOffsets(part)
      if !part.isEmpty { updates.append(.output(part)) } else if part.isFinal { try await readFinalEvent() }
    case .events(let page):
      self.cursor = page.cursor
      for event in page.events {
        if event.event.kind.status?.isFinal == true || event.event.kind == .deleted {
          end = event
        } else {
          // A later event, such as a retry, means that a final event seen earlier was not the job's end.
          end = nil
          updates.append(.event(event))
        }
      }
    }
  }

  /// Takes the final event from the job's history once the output is final, instead of waiting for the event log.
  private func readFinalEvent() async throws(SupervisorError) {
    let details = try await registry.jobs.details(id, of: scope)
    guard details.record.status.isFinal, let last = details.history.last(where: { $0.kind.status?.isFinal == true })
    else { return }
    end = entry(last, of: details.record.job)
  }

  /// Presents an event of the job's history as a log entry, which has no position.
  private func entry(_ event: JobEvent, of job: Job) -> LoggedEvent {
    LoggedEvent(
      position: 0, job: id, runner: job.runner, callerID: job.callerID, event: event, trace: job.options?.trace)
  }

  /// Requests the next output without advancing the offsets.
  private func output(waiting time: Duration) async throws(SupervisorError) -> OutputPart {
    var longPoll = request
    longPoll.waitMilliseconds = Int(time / .milliseconds(1))
    return try await registry.jobs.output(id, of: scope, longPoll)
  }

  private func advanceOffsets(_ part: OutputPart) {
    request.attempt = part.attempt
    request.stdout = part.stdout.offset + part.stdout.bytes.count
    request.stderr = part.stderr.offset + part.stderr.bytes.count
  }
}

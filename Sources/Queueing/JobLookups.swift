import EventLoop
import JobModel

/// The questions that queues have about jobs anywhere in the cluster, as a stream for a layer that can answer them.
package final class JobLookups: Sendable {
  package enum Event: Sendable {
    /// A job's status is wanted; with `waits`, once the job has ended.
    case asked(JobID, waits: Bool, Answer)
    /// The answer was received or is no longer wanted.
    case closed(Answer)
  }
  package typealias Answer = Promise<Result<JobStatus, SupervisorError>>

  /// For one consumer. Once that has stopped reading, new lookups fail.
  package let events: AsyncStream<Event>
  private let continuation: AsyncStream<Event>.Continuation
  private let loop: EventLoop

  init(loop: EventLoop) {
    self.loop = loop
    (events, continuation) = AsyncStream.makeStream()
  }

  deinit { continuation.finish() }

  /// Asks for a job's status and waits for the answer. Call it on the loop.
  package func status(of id: JobID, waits: Bool) async throws(SupervisorError) -> JobStatus {
    let answer = Answer(on: loop)
    if case .terminated = continuation.yield(.asked(id, waits: waits, answer)) { throw .stopping }
    defer { continuation.yield(.closed(answer)) }
    guard let result = await answer.valueUnlessCancelled() else { throw .store(.cancelled) }
    return try result.get()
  }
}

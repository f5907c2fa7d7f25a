import EventLoop
import JobModel

/// The `always` jobs that are starting, as a stream for a layer that can find out how their dependencies ended.
package final class RunOutcomeRequests: Sendable {
  package typealias Request = (job: Job, variables: Promise<[VariableName: String]>)

  /// For one consumer.
  package let requests: AsyncStream<Request>
  private let continuation: AsyncStream<Request>.Continuation
  private let loop: EventLoop

  init(loop: EventLoop) {
    self.loop = loop
    (requests, continuation) = AsyncStream.makeStream()
  }

  deinit { continuation.finish() }

  /// Returns the record with the outcome among its job's variables. They are not stored. Call it on the loop.
  package func informing(_ record: JobRecord) async -> JobRecord {
    let (job, answer) = (record.job, Promise<[VariableName: String]>(on: loop))
    if case .terminated = continuation.yield((job, answer)) { return record }
    let variables = await answer.valueUnlessCancelled() ?? [:]
    var informed = record
    informed.fields.job = job.with(environment: job.environment.merging(variables) { $1 })
    return informed
  }
}

import JobModel

/// What a queue knows of a runner that drains it: which jobs it can take, and where to deliver events.
package protocol QueueConsumer: AnyObject, Sendable {
  var name: RunnerName { get }
  var epoch: UInt64 { get }
  var settings: RunnerSettings { get }
  var isPaused: Bool { get }
  /// The executors that it may use; `nil` allows all that the node knows.
  var allowedExecutors: Set<ExecutorName>? { get }
  /// The executors of this node that it may use.
  var executors: [ExecutorName] { get }

  /// Receives an event synchronously on the loop, so that a job is always in the backlog or held by a runner.
  func handle(_ event: QueueEvent)
}

/// A job has left the backlog and occupies a slot of the consumer.
package enum QueueEvent: Sendable {
  /// The consumer is to execute the job.
  case dequeued(Backlog.Ticket)
  /// A pending `JobQueue.fetch` is about to return the job for a remote worker.
  case fetched(Backlog.Ticket)
}

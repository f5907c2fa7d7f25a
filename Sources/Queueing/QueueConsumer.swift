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

  /// Whether the node's slots cap the jobs that it executes here.
  var needsSlots: Bool { get }

  /// Whether the node has a slot for it. If not, `wake` is called when it may have one.
  func hasSlot(orWake wake: @escaping @Sendable () -> Void) -> Bool

  /// Like `hasSlot`, for a cluster runner: returns the sizes of which the node can start one. The offer's reservation lasts until
  /// the next call.
  func sizesWithRoom(in offer: SizeOffer, orWake wake: @escaping @Sendable () -> Void) -> [ResourceAmounts]

  /// Receives an event synchronously on the loop, so that a job is always in the backlog or held by a runner.
  func handle(_ event: QueueEvent)
}

/// What a queue tells its consumers. A job that has left the backlog occupies a slot of the consumer.
package enum QueueEvent: Sendable {
  /// The consumer is to execute the job.
  case dequeued(Backlog.Ticket)
  /// A pending `JobQueue.fetch` is about to return the job for a remote worker.
  case fetched(Backlog.Ticket)
  /// Jobs remain that other nodes might execute for this cluster runner.
  case hasWork
  /// Jobs with a size wait, so the queue needs one call of `JobQueue.reviewReservations`.
  case needsReview
}

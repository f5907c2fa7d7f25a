import Synchronization

/// What the runners of a node, which know no peers, report to the parts that do.
package final class RunnerEvents: Sendable {
  package enum Event: Sendable {
    /// A cluster runner has jobs that this node did not start.
    case hasWork(RunnerName)
    /// See `QueueEvent.needsReview`.
    case needsReview(JobQueue)
    case leased(LeasedWork, to: NodeRun)
    case stopRequested(LeasedWork, WorkLease, at: NodeRun)
    /// This node shuts down while another executes one of its jobs.
    case recalled(LeasedWork, WorkLease, from: NodeRun, mayRestart: Bool)
  }

  /// A bare closure in a `Mutex` gains two reabstraction thunks with each `withLock`, so its calls get ever slower.
  private struct Observer {
    var handle: (@Sendable (Event) -> Void)?
  }

  private let observer = Mutex(Observer())

  /// - Parameter observer: called on the loop.
  package func observe(_ observer: @escaping @Sendable (Event) -> Void) {
    self.observer.withLock { $0.handle = observer }
  }

  func send(_ event: Event) { observer.withLock { $0 }.handle?(event) }
}

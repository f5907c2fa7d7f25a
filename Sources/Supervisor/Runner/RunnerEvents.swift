import Synchronization

/// What the runners of a node, which know no peers, report to the parts that do.
final class RunnerEvents: Sendable {
  enum Event: Sendable {
    /// A cluster runner has jobs that this node did not start.
    case hasWork(RunnerName)
    case leased(LeasedWork, to: NodeRun)
    case stopRequested(LeasedWork, WorkLease, at: NodeRun)
    /// This node shuts down while another executes one of its jobs, which may be started again.
    case recalled(LeasedWork, WorkLease, from: NodeRun)
  }

  private let observer = Mutex<(@Sendable (Event) -> Void)?>(nil)

  /// - Parameter observer: called on the loop.
  func observe(_ observer: @escaping @Sendable (Event) -> Void) { self.observer.withLock { $0 = observer } }

  func send(_ event: Event) { observer.withLock { $0 }?(event) }
}

import Synchronization

/// A change counter that tasks can wait on. Use it on the loop.
public final class ChangeSignal: Sendable {
  private let changes = Atomic<UInt64>(0)
  private let waiters: Waiters

  /// Creates a signal with a count of zero.
  public init(on loop: EventLoop) { waiters = Waiters(on: loop) }

  /// The number of signals so far. Read it before inspecting the watched state, and pass it to `wait(after:)`, which
  /// then returns at once if the state changed in between.
  public var count: UInt64 { changes.load(ordering: .relaxed) }

  /// Increments `count` and wakes all waiters.
  public func signal() {
    changes.wrappingAdd(1, ordering: .relaxed)
    waiters.resumeAll()
  }

  /// Waits until `count` differs from `seen`, the timeout elapses, or the task is cancelled.
  public func wait(after seen: UInt64, atMost time: Duration? = nil) async {
    await waiters.waitUnlessCancelled(while: { count == seen }, atMost: time)
  }
}

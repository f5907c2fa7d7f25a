/// A task that is created only after a delay, so that short jobs pay for a timer and no more. Use it on the loop, and
/// always cancel it.
package final class DelayedTask {
  private let timer: Timer
  private var task: Task<Void, Never>?

  package init(after delay: Duration, on loop: EventLoop, _ body: @escaping @Sendable () async -> Void) {
    timer = Timer(on: loop)
    timer.schedule(after: max(delay, .zero)) { [self] in task = Task(executorPreference: loop) { await body() } }
  }

  /// - Returns: the task, if it has started.
  @discardableResult
  package func cancel() -> Task<Void, Never>? {
    timer.close()
    task?.cancel()
    return task
  }
}

import EventLoop

/// Repeats the messages of transfers whose responses were lost, with backoff, until none is left. Usually all are
/// resolved before the first round.
actor TransferRetries {
  private let lifecycle: NodeLifecycle
  private let loop: EventLoop
  private var task: Task<Void, Never>?
  private var isClosed = false
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  init(_ lifecycle: NodeLifecycle, on loop: EventLoop) {
    self.lifecycle = lifecycle
    self.loop = loop
  }

  /// Starts the rounds unless they are running.
  /// - Parameter round: sends the messages once, and returns whether any transfer is still unresolved.
  func start(_ round: @escaping @Sendable () async -> Bool) {
    guard task == nil, !isClosed else { return }
    task = Task(executorPreference: loop) { await self.run(round) }
  }

  func close() async {
    isClosed = true
    task?.cancel()
    await task?.value
  }

  private func run(_ round: @Sendable () async -> Bool) async {
    var pause = RetryDelay(from: .milliseconds(500), upTo: .seconds(2))
    while (try? await loop.sleep(for: pause.next())) != nil, !isClosed {
      if lifecycle.opened != nil, await !round() { break }
    }
    task = nil
  }
}

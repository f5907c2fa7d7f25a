import Synchronization

/// Tasks that run on the loop without a caller waiting for them, and that their owner ends together at shutdown.
///
///     tasks.start { await self.poll() }
///     await tasks.cancelAndWait()
public final class BackgroundTasks: Sendable {
  private struct State {
    var tasks: [UInt64: Task<Void, Never>] = [:]
    var lastNumber: UInt64 = 0
    var isCancelled = false
  }

  private let loop: EventLoop
  private let running = Mutex(State())

  /// Creates an empty set whose tasks run on `loop`.
  public init(on loop: EventLoop) { self.loop = loop }

  /// Whether `cancelAll` or `cancelAndWait` has been called.
  public var isCancelled: Bool { running.withLock { $0.isCancelled } }

  /// Runs `body` in a new task, which leaves the set when it ends. Once the set has been cancelled, the task begins
  /// cancelled: events may still arrive while their owner stops, and nobody would end it then.
  /// - Returns: the task, for an owner that may cancel it earlier than the others.
  @discardableResult
  public func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
    running.withLock { state in
      state.lastNumber += 1
      let number = state.lastNumber
      let task = Task(executorPreference: loop) {
        await body()
        self.running.withLock { $0.tasks[number] = nil }
      }
      state.tasks[number] = task
      if state.isCancelled { task.cancel() }
      return task
    }
  }

  /// Cancels the running tasks and all later ones, without waiting for them.
  public func cancelAll() {
    let tasks = running.withLock {
      $0.isCancelled = true
      return Array($0.tasks.values)
    }
    for task in tasks { task.cancel() }
  }

  /// Cancels all tasks and waits for their end, including tasks that are started in the meantime.
  public func cancelAndWait() async {
    cancelAll()
    while case let tasks = running.withLock({ Array($0.tasks.values) }), !tasks.isEmpty {
      for task in tasks { await task.value }
    }
  }
}

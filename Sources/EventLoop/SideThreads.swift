import DequeModule
import Glibc
import Synchronization

/// Threads for work that grows with a request or with a job's files, or that waits for as long as a disk hangs.
///
/// Such work must neither hold up the loop nor occupy libuv's thread pool, which the store and TLS need. Threads
/// exist only while there is work.
package final class SideThreads: Sendable {
  /// Reads, writes and searches the files of jobs, and prepares their output masks. Each attempt uses one thread at a time.
  package static let files = SideThreads("hero-files", atMost: 32)
  /// Writes the files in which a node keeps its state. Each file uses one thread at a time.
  package static let state = SideThreads("hero-state", atMost: 8)
  /// Checks and expands large requests.
  package static let requests = SideThreads("hero-requests", atMost: 2)

  /// Tells long work that its task was cancelled.
  package final class Cancellation: Sendable {
    fileprivate let flag = Atomic(false)
    package var isRequested: Bool { flag.load(ordering: .relaxed) }
  }

  private struct State {
    var waiting = Deque<@Sendable () -> Void>()
    var threads = 0
  }

  private let name: StaticString
  private let maximumThreads: Int
  private let state = Mutex(State())

  private init(_ name: StaticString, atMost maximumThreads: Int) {
    (self.name, self.maximumThreads) = (name, maximumThreads)
  }

  /// Runs `body` and returns when it has ended, even if the task is cancelled. Any task may call this.
  package func run<Value: Sendable, Failure: Error>(
    _ body: @escaping @Sendable () throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    let result = await withCheckedContinuation { (continuation: CheckedContinuation<Result<Value, Failure>, Never>) in
      add {
        let result = Result(catching: body)
        continuation.resume(returning: result)
      }
    }
    return try result.get()
  }

  /// Like `run`, for work that ends early once the task is cancelled.
  package func runCancellable<Value: Sendable>(
    _ body: @escaping @Sendable (Cancellation) throws -> Value
  ) async throws -> Value {
    let cancellation = Cancellation()
    return try await withTaskCancellationHandler {
      try await run { try body(cancellation) }
    } onCancel: {
      cancellation.flag.store(true, ordering: .relaxed)
    }
  }

  /// Runs `work` without waiting for it.
  package func add(_ work: @escaping @Sendable () -> Void) {
    let needsThread = state.withLock { state -> Bool in
      state.waiting.append(work)
      guard state.threads < maximumThreads else { return false }
      state.threads += 1
      return true
    }
    // Walking a directory tree is recursive.
    guard needsThread, OwnThread.start(name, stackBytes: 8 << 20, { self.drain() }) != 0 else { return }
    // The system has no thread to spare. Unless another thread takes the work, it is better done here than never.
    let isAlone = state.withLock { state -> Bool in
      if state.threads == 1 { return true }
      state.threads -= 1
      return false
    }
    if isAlone { drain() }
  }

  private func drain() {
    while let work = next() { work() }
  }

  private func next() -> (@Sendable () -> Void)? {
    state.withLock { state -> (@Sendable () -> Void)? in
      if state.waiting.isEmpty { state.threads -= 1 }
      return state.waiting.popFirst()
    }
  }
}

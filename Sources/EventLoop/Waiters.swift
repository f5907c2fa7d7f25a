/// A condition variable for tasks on the loop: they wait until a condition no longer holds.
///
/// Whoever changes the state calls `resumeAll`; each waiting task then checks its own condition again.
///
///     await idle.wait(while: { isBusy })
///     isBusy = true
///
/// The condition is evaluated in the same step that begins the wait, so no wake-up is lost, and no other code runs on
/// the loop between its last evaluation and the return of the call. Make all calls on the loop.
public final class Waiters: @unchecked Sendable {
  // @unchecked: accessed on the loop's thread only; each entry point calls `preconditionCurrent()`.

  private struct Wait {
    let number: UInt64
    /// The waiting task, or `nil` in a tombstone: an entry whose wait has ended but that is still in `waits`.
    ///
    /// It is resumed exactly once, because the call that resumes it also removes the entry or makes it a tombstone. A
    /// checked continuation would cost an allocation per wait.
    let continuation: UnsafeContinuation<Void, Never>?
    /// The wait's timeout, if any. `resume` closes it, so that a wait that has ended leaves no handle open.
    let timer: Timer?

    func resume() {
      timer?.close()
      continuation?.resume()
    }
  }

  private let loop: EventLoop
  /// The pending waits, sorted by number and thus oldest first.
  private var waits: [Wait] = []
  /// How many entries of `waits` have ended. It is at most half of them, so `waits` is empty when no task waits.
  private var tombstones = 0
  private var lastNumber: UInt64 = 0

  /// Creates an empty set of waiters. The tasks and the state that their conditions read must be on `loop`.
  public init(on loop: EventLoop) { self.loop = loop }

  deinit { precondition(waits.isEmpty, "tasks still wait") }

  /// Whether no task waits.
  public var isEmpty: Bool {
    loop.preconditionCurrent()
    return waits.isEmpty
  }

  /// Waits while a condition holds, whether or not the task is cancelled. Returns at once if it does not hold.
  /// - Parameter condition: evaluated on the loop, at the start and after each `resumeAll`.
  public func wait(while condition: () -> Bool) async {
    loop.preconditionCurrent()
    while condition() {
      await withUnsafeContinuation { continuation in
        loop.preconditionCurrent()
        guard condition() else { return continuation.resume() }
        waits.append(Wait(number: takeNumber(), continuation: continuation, timer: nil))
      }
    }
  }

  /// Waits while a condition holds, until the task is cancelled or the timeout expires.
  /// - Parameters:
  ///   - condition: evaluated on the loop, at the start and after each `resumeAll`.
  ///   - time: how long to wait at most; `nil` for no limit.
  ///   - isolation: the caller's actor.
  /// - Returns: `true` once the condition no longer holds, or `false` on cancellation or timeout.
  @discardableResult
  public func waitUnlessCancelled(
    while condition: () -> Bool, atMost time: Duration? = nil, isolation: isolated (any Actor)? = #isolation
  ) async -> Bool {
    loop.preconditionCurrent()
    // Use `SuspendingClock`, because the loop's timers also stand still while the machine is suspended.
    let deadline = time.map { SuspendingClock.now + $0 }
    while condition() {
      if Task.isCancelled { return false }
      let rest = deadline.map { SuspendingClock.now.duration(to: $0) }
      if let rest, rest <= .zero { return false }
      let number = takeNumber()
      await withTaskCancellationHandler {
        // An asynchronous closure stays on the caller's actor only if it captures it.
        _ = isolation
        await withUnsafeContinuation { continuation in
          loop.preconditionCurrent()
          // A cancellation that came before the handler was installed is seen here; one that comes from now on is
          // carried out on the loop, after this body.
          guard condition(), !Task.isCancelled else { return continuation.resume() }
          let timer = rest.map { rest in
            let timer = Timer(on: loop)
            timer.schedule(after: rest) { self.resume(number) }
            return timer
          }
          // Insert in order instead of appending: a wait with a higher number may have begun since `number` was taken.
          waits.insert(Wait(number: number, continuation: continuation, timer: timer), at: position(of: number))
        }
      } onCancel: {
        loop.execute { self.resume(number) }
      }
    }
    return true
  }

  /// Wakes all waiting tasks, oldest first, to recheck their conditions. They run after this call returns.
  public func resumeAll() {
    loop.preconditionCurrent()
    guard !waits.isEmpty else { return }
    // Nothing is added meanwhile: a resumed task runs later.
    for wait in waits { wait.resume() }
    waits.removeAll(keepingCapacity: waits.count <= 16)
    tombstones = 0
  }

  /// Resumes one wait, unless it has ended before.
  private func resume(_ number: UInt64) {
    let index = position(of: number)
    guard index < waits.count, waits[index].number == number, waits[index].continuation != nil else { return }
    waits[index].resume()
    waits[index] = Wait(number: number, continuation: nil, timer: nil)
    tombstones += 1
    // Removing each wait at once would shift all later ones, which is quadratic when many time out.
    guard 2 * tombstones > waits.count else { return }
    waits.removeAll { $0.continuation == nil }
    tombstones = 0
  }

  /// Returns the index at which a wait is or belongs: in constant time for a new last one, else by binary search.
  private func position(of number: UInt64) -> Int {
    guard let last = waits.last?.number, number <= last else { return waits.count }
    return waits.partitioningIndex { $0.number >= number }
  }

  private func takeNumber() -> UInt64 {
    lastNumber += 1
    return lastNumber
  }
}

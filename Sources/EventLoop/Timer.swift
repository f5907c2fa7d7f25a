import CLibUV

/// Calls a handler after a time, once or repeatedly. May be scheduled again at any time.
public final class Timer: LoopHandle, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  private var handler: (() -> Void)?

  /// Creates an unscheduled timer, which the caller must close. Call it on the loop.
  public init(on loop: EventLoop) {
    super.init(uv_timer_t.self, kind: "timer", on: loop)
    uv_timer_init(loop.uv, pointer())
    opened()
  }

  /// Schedules `handler`, replacing any earlier schedule. Times are rounded up to milliseconds; it never fires early.
  public func schedule(after time: Duration, repeating: Duration? = nil, _ handler: @escaping () -> Void) {
    loop.preconditionCurrent()
    guard !isClosed else { return }
    self.handler = handler
    uv_update_time(loop.uv)
    uv_timer_start(
      pointer(),
      { handle in
        let timer = Timer.of(handle!)
        timer.loop.runCallback { _ in timer.fire() }
      }, time.loopMilliseconds, repeating?.milliseconds ?? 0)
  }

  /// The time until the timer fires; `nil` if it is not scheduled. Read it on the loop.
  public var remaining: Duration? {
    isClosed || handler == nil ? nil : .milliseconds(uv_timer_get_due_in(pointer()))
  }

  private func fire() {
    let handler = handler
    // Release a one-shot handler before calling it, because it may schedule the timer again.
    if uv_is_active(pointer()) == 0 { self.handler = nil }
    handler?()
  }

  /// Stops the timer and releases its handler. The timer can be scheduled again.
  public func cancel() {
    loop.preconditionCurrent()
    guard !isClosed else { return }
    uv_timer_stop(pointer())
    handler = nil
  }

  override func willClose() { handler = nil }
}

extension Duration {
  /// The duration in milliseconds, rounded up. Negative values become 0, and overflow saturates to `.max`.
  var milliseconds: UInt64 {
    let (seconds, attoseconds) = components
    guard seconds >= 0, attoseconds >= 0 else { return 0 }
    guard seconds < Int64.max / 1000 else { return .max }
    return UInt64(seconds) * 1000 + UInt64((attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000)
  }

  /// The timeout to pass to libuv. Its clock truncates to milliseconds, so one is added to avoid firing early.
  fileprivate var loopMilliseconds: UInt64 {
    let milliseconds = milliseconds
    return milliseconds == 0 || milliseconds == .max ? milliseconds : milliseconds + 1
  }
}

extension EventLoop {
  /// Suspends for `time`, or until the loop's next iteration if `time` is not positive. Any task may call this.
  /// - Throws: `CancellationError` at once when the task is cancelled.
  public func sleep(for time: Duration) async throws(CancellationError) {
    let sleep = Sleep()
    // A cancelled task only yields. Its timer would be open until the cancellation has been carried out.
    let time = Task.isCancelled ? .zero : time
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in runOrExecute { sleep.begin(time, continuation, on: self) } }
    } onCancel: {
      execute { sleep.end(isCancelled: true) }
    }
    if sleep.isCancelled { throw CancellationError() }
  }

  private final class Sleep: @unchecked Sendable {
    // @unchecked: touched on the loop's thread, and by the sleeper after it was resumed.
    private(set) var isCancelled = false
    private var hasEnded = false
    private var timer: Timer?
    private var continuation: CheckedContinuation<Void, Never>?

    func begin(_ time: Duration, _ continuation: CheckedContinuation<Void, Never>, on loop: EventLoop) {
      guard !isCancelled else { return continuation.resume() }
      self.continuation = continuation
      // Avoid a zero timer: if another timer starts it, libuv runs it in the same iteration, before polling for I/O.
      guard time > .zero else { return loop.executeInNextTurn { self.end(isCancelled: false) } }
      timer = Timer(on: loop)
      timer!.schedule(after: time) { self.end(isCancelled: false) }
    }

    func end(isCancelled: Bool) {
      // A cancellation that comes too late changes nothing.
      guard !hasEnded else { return }
      hasEnded = true
      self.isCancelled = isCancelled
      timer?.close()
      continuation?.resume()
    }
  }
}

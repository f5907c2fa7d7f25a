/// A value that is set once and that any number of tasks can await, before or after it is set.
///
/// Before sending a request, store the promise where the code that receives the answer will find it, so that an early
/// answer is not missed. Make all calls on the loop.
///
///     let answer = Promise<Answer>(on: loop)
///     calls[number] = answer
///     send(request)
///     guard let answer = await answer.valueUnlessCancelled(atMost: .seconds(10)) else { … }
public final class Promise<Value: Sendable>: @unchecked Sendable {
  // @unchecked: accessed on the loop's thread only; each entry point calls `preconditionCurrent()`.

  private let loop: EventLoop
  private let waiters: Waiters
  private var resolution: Value?

  /// Creates an unresolved promise that is confined to `loop`.
  public init(on loop: EventLoop) {
    self.loop = loop
    waiters = Waiters(on: loop)
  }

  /// The value, or `nil` while the promise is unresolved.
  public var current: Value? {
    loop.preconditionCurrent()
    return resolution
  }

  /// Sets the value and resumes all waiters. Later calls have no effect.
  /// - Returns: whether this call set the value.
  @discardableResult
  public func resolve(_ value: Value) -> Bool {
    loop.preconditionCurrent()
    guard resolution == nil else { return false }
    resolution = value
    waiters.resumeAll()
    return true
  }

  /// Waits for the value, whether or not the task is cancelled.
  public func value() async -> Value {
    await waiters.wait(while: { resolution == nil })
    return resolution!
  }

  /// Waits for the value until the task is cancelled or the timeout expires.
  /// - Parameter time: how long to wait at most; `nil` for no limit.
  /// - Returns: the value if it is set, even if the task was also cancelled; otherwise `nil`.
  public func valueUnlessCancelled(atMost time: Duration? = nil) async -> Value? {
    await waiters.waitUnlessCancelled(while: { resolution == nil }, atMost: time)
    return resolution
  }
}

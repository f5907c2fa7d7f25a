/// Calls a handler at a deadline, which its owner moves or clears as its state changes.
///
/// Unlike a `Timer`, it holds a libuv handle only while it is set, so it needs no closing. Use it on the loop.
public final class Alarm<Deadline: Equatable> {
  private let loop: EventLoop
  private var pending: (deadline: Deadline, timer: Timer)?

  /// Creates an alarm that is not set.
  public init(on loop: EventLoop) { self.loop = loop }

  /// Sets the deadline. Does nothing if the alarm is already set to it.
  /// - Parameters:
  ///   - deadline: `nil` clears the alarm.
  ///   - delay: converts the deadline to the time from now.
  ///   - handler: called once, after the alarm has cleared itself.
  public func set(to deadline: Deadline?, delay: (Deadline) -> Duration, _ handler: @autoclosure () -> () -> Void) {
    guard deadline != pending?.deadline else { return }
    clear()
    guard let deadline else { return }
    let (timer, handler) = (Timer(on: loop), handler())
    pending = (deadline, timer)
    // Never pass a delay of zero: libuv runs such a timer before it polls for I/O, so a handler that kept setting an
    // overdue alarm would starve I/O.
    timer.schedule(after: max(delay(deadline), .nanoseconds(1))) {
      self.clear()
      handler()
    }
  }

  /// Cancels the alarm. An alarm must not be set when the loop stops.
  public func clear() {
    pending?.timer.close()
    pending = nil
  }
}

/// Measures how late a periodic timer fires. Lag reveals a busy loop or a machine that is short of CPU time.
public final class LoopLag {
  /// The measured delays, one sample per interval.
  public let times = Histogram(.short)
  private let timer: Timer

  /// Starts sampling once per `interval`. Call it on the loop.
  public init(on loop: EventLoop, every interval: Duration = .seconds(1)) {
    timer = Timer(on: loop)
    var due = ContinuousClock.now + interval
    timer.schedule(after: interval, repeating: interval) { [times] in
      let now = ContinuousClock.now
      times.add(due.duration(to: now))
      due = now + interval
    }
  }

  /// Stops sampling and closes the timer.
  public func close() { timer.close() }
}

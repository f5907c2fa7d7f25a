import CLibUV

/// Calls a handler, on the loop, when the process gets a signal.
public final class SignalSource: LoopHandle, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  private let signal: Int32
  private var handler: (() -> Void)?

  /// Watches `signal` until `close`. Call it on the loop.
  /// - Throws: libuv's error, for example if the signal cannot be caught.
  public init(_ signal: Int32, on loop: EventLoop, _ handler: @escaping () -> Void) throws(UVError) {
    self.signal = signal
    super.init(uv_signal_t.self, kind: "signal", on: loop)
    self.handler = handler
    try UVError.check(uv_signal_init(loop.uv, pointer()), "watch signal \(signal)")
    opened()
    let code = start()
    if code < 0 {
      close()
      throw UVError(code: code, operation: "watch signal \(signal)")
    }
  }

  private func start() -> Int32 {
    uv_signal_start(
      pointer(),
      { handle, _ in
        let source = SignalSource.of(handle!)
        source.loop.runCallback { _ in source.handler?() }
      }, signal)
  }

  /// Stops watching until `resume`. Unless another source watches it, the signal has its default action meanwhile.
  public func pause() {
    loop.preconditionCurrent()
    if !isClosed { uv_signal_stop(pointer()) }
  }

  /// Watches the signal again after `pause`.
  public func resume() {
    loop.preconditionCurrent()
    // This cannot fail for a signal that was watched before.
    if !isClosed { _ = start() }
  }

  override func willClose() { handler = nil }
}

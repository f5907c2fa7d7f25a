import CLibUV
import Glibc
import Synchronization

/// Runs uninterruptible calls on dedicated, detached threads.
///
/// Such calls can block for minutes, as getaddrinfo(3) does when a name server is down. They stay off libuv's pool,
/// which jobs and the store need, so a hung call delays only its caller and never the exit of the process.
enum OwnThread {
  private static let stackBytes = 1 << 20

  private final class Body: Sendable {
    let run: @Sendable () -> Void
    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
  }

  /// Runs a body on a thread that nobody waits for (pthread_detach(3)).
  /// - Parameter name: shown by ps(1) and debuggers, up to 15 bytes.
  /// - Returns: the error of pthread_create(3), or 0.
  static func start(_ name: StaticString, _ body: @escaping @Sendable () -> Void) -> Int32 {
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setstacksize(&attributes, stackBytes)
    pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
    let body = Unmanaged.passRetained(
      Body {
        _ = name.withUTF8Buffer { bytes in
          bytes.withMemoryRebound(to: CChar.self) { hero_set_thread_name($0.baseAddress!) }
        }
        body()
      })
    var handle = pthread_t()
    let error = pthread_create(
      &handle, &attributes,
      { argument in
        // Leave signal handling to the loop's thread.
        var all = sigset_t()
        sigfillset(&all)
        pthread_sigmask(SIG_BLOCK, &all, nil)
        Unmanaged<Body>.fromOpaque(argument!).takeRetainedValue().run()
        return nil
      }, body.toOpaque())
    if error != 0 { body.release() }
    return error
  }
}

extension EventLoop {
  /// Runs an uninterruptible call on a dedicated thread. Any task may call this.
  /// - Parameters:
  ///   - name: the thread's name, at most 15 bytes.
  ///   - late: receives the result, on that thread, if the task was cancelled first.
  /// - Throws: `UVError.cancelled` as soon as the task is cancelled, although the call keeps running;
  ///   `UVError.tryAgain` if no thread can be created.
  public func onOwnThread<Value: Sendable>(
    named name: StaticString, _ body: @escaping @Sendable () -> Value, late: @escaping @Sendable (Value) -> Void
  ) async throws(UVError) -> Value {
    let answer = FirstResult<Result<Value, UVError>>()
    let result = await withTaskCancellationHandler {
      let error = OwnThread.start(name) {
        let value = body()
        if !answer.resolve(.success(value)) { late(value) }
      }
      if error != 0 { answer.resolve(.failure(UVError(errno: error, operation: "start a thread"))) }
      return await answer.wait()
    } onCancel: {
      answer.resolve(.failure(UVError(code: UVError.cancelled, operation: "wait for a thread")))
    }
    return try result.get()
  }
}

/// A thread-safe, one-shot result for a single waiting task. The first value wins.
private final class FirstResult<Value: Sendable>: Sendable {
  private enum State {
    case open
    case awaited(CheckedContinuation<Value, Never>)
    case resolved(Value)
    case taken
  }
  private let state = Mutex(State.open)

  /// - Returns: whether it is the first.
  @discardableResult
  func resolve(_ value: Value) -> Bool {
    let (isFirst, waiter) = state.withLock { state -> (Bool, CheckedContinuation<Value, Never>?) in
      switch state {
      case .open:
        state = .resolved(value)
        return (true, nil)
      case .awaited(let waiter):
        state = .taken
        return (true, waiter)
      case .resolved, .taken: return (false, nil)
      }
    }
    waiter?.resume(returning: value)
    return isFirst
  }

  func wait() async -> Value {
    await withCheckedContinuation { waiter in
      let value = state.withLock { state -> Value? in
        guard case .resolved(let value) = state else {
          state = .awaited(waiter)
          return nil
        }
        state = .taken
        return value
      }
      if let value { waiter.resume(returning: value) }
    }
  }
}

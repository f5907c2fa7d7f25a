import CLibUV
import Glibc
import Synchronization

/// Runs uninterruptible calls on dedicated, detached threads.
///
/// Such calls can block for minutes, as getaddrinfo(3) does when a name server is down. They do not run on libuv's
/// thread pool, where they would occupy threads that jobs and the store need. A hung call thus delays only its caller,
/// and never the exit of the process.
enum OwnThread {
  private final class Body: Sendable {
    let run: @Sendable () -> Void
    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
  }

  /// Runs a body on a thread that nobody waits for (pthread_detach(3)).
  /// - Parameter name: shown by ps(1) and debuggers, up to 15 bytes.
  /// - Returns: the error of pthread_create(3), or 0.
  static func start(_ name: StaticString, stackBytes: Int = 1 << 20, _ body: @escaping @Sendable () -> Void) -> Int32 {
    create(stackBytes: stackBytes, isDetached: true) {
      // Leave signal handling to the loop's thread.
      var all = sigset_t()
      sigfillset(&all)
      pthread_sigmask(SIG_BLOCK, &all, nil)
      hero_set_thread_name(name.description)
      body()
    }.error
  }

  /// Runs `body` on a new thread. The handle is valid only if the error of pthread_create(3) is 0.
  static func create(
    stackBytes: Int, isDetached: Bool, _ body: @escaping @Sendable () -> Void
  ) -> (handle: pthread_t, error: Int32) {
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setstacksize(&attributes, stackBytes)
    if isDetached { pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED)) }
    let body = Unmanaged.passRetained(Body(body))
    var handle = pthread_t()
    let error = pthread_create(
      &handle, &attributes,
      { argument in
        Unmanaged<Body>.fromOpaque(argument!).takeRetainedValue().run()
        return nil
      }, body.toOpaque())
    if error != 0 { body.release() }
    return (handle, error)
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
  private let state = Mutex<(value: Value?, waiter: CheckedContinuation<Value, Never>?)>((nil, nil))

  /// Sets the value and returns `true`, unless it was already set.
  @discardableResult
  func resolve(_ value: Value) -> Bool {
    let (isFirst, waiter) = state.withLock { state -> (Bool, CheckedContinuation<Value, Never>?) in
      guard state.value == nil else { return (false, nil) }
      state.value = value
      return (true, state.waiter.take())
    }
    waiter?.resume(returning: value)
    return isFirst
  }

  func wait() async -> Value {
    await withCheckedContinuation { waiter in
      let value = state.withLock { state -> Value? in
        if state.value == nil { state.waiter = waiter }
        return state.value
      }
      if let value { waiter.resume(returning: value) }
    }
  }
}

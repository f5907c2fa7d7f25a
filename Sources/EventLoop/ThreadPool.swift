import CLibUV

extension EventLoop {
  /// Runs blocking work on libuv's thread pool, which all loops of the process share. Any task may call this.
  /// - Throws: what `body` throws. Cancelling the task does not cancel the work.
  public func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
    try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Value, any Error>) in
      let work = Work {
        let result = Result(catching: body)
        return { continuation.resume(with: result) }
      }
      runOrExecute { work.submit(to: self) }
    }
  }

  /// Runs `body` on the thread pool, then runs the completion it returns on the loop. Call it on the loop.
  public func submit(_ body: @escaping @Sendable () -> @Sendable () -> Void) { Work(body).submit(to: self) }

  private final class Work: @unchecked Sendable {
    // @unchecked: handed from the loop to a thread of the pool and back by libuv, which orders the accesses.
    private let body: @Sendable () -> @Sendable () -> Void
    private var completion: (@Sendable () -> Void)?

    init(_ body: @escaping @Sendable () -> @Sendable () -> Void) { self.body = body }

    func submit(to loop: EventLoop) {
      let request = UnsafeMutablePointer<uv_work_t>.allocate(capacity: 1)
      request.initialize(to: uv_work_t())
      request.pointee.data = Unmanaged.passRetained(self).toOpaque()
      uv_queue_work(
        loop.uv, request,
        { request in
          let work = Unmanaged<Work>.fromOpaque(request!.pointee.data).takeUnretainedValue()
          work.completion = work.body()
        },
        { request, _ in
          let loop = EventLoop.of(request!.pointee.loop)
          let work = Unmanaged<Work>.fromOpaque(request!.pointee.data).takeRetainedValue()
          request!.deallocate()
          loop.runCallback { _ in work.completion?() }
        })
    }
  }
}

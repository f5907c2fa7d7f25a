import CLibUV
import DequeModule
import Glibc
import Synchronization

/// Runs libuv's callbacks and Swift's jobs on one thread.
///
/// A job here is a piece of a Swift task (`ExecutorJob`), not a job of the supervisor. A turn is one iteration of
/// libuv's loop, in which it polls for I/O once.
///
/// This class wraps one `uv_loop_t` as an executor. An actor that returns it from `unownedExecutor` runs on the same
/// thread as the sockets, so a call between two actors of a node never switches threads.
///
/// Work enqueued on the loop's thread runs right after the current libuv callback. Work from other threads goes through
/// a locked queue and wakes the loop once per batch. Both queues are FIFO.
///
///     let loop = try EventLoop()
///     loop.start()
///     try await Task(executorPreference: loop) { try await loop.sleep(for: .seconds(1)) }.value
///     await loop.stop()
public final class EventLoop: SerialExecutor, TaskExecutor, @unchecked Sendable {
  // @unchecked: everything but `remote`, `wakesUnderWay`, `thread` and `wake` (to which libuv lets any thread send) is
  // accessed on the loop's thread only; each entry point calls `preconditionCurrent()`.

  private enum Work: Sendable {
    case job(UnownedJob)
    case body(@Sendable () -> Void)
  }

  /// The state shared with other threads, including the work that they enqueue.
  private struct Remote {
    var work: [Work] = []
    var isStopped = false
    var stopWaiters: [CheckedContinuation<Void, Never>] = []
    /// The thread that `start` made, until someone joins it.
    var ownThread: pthread_t?
  }

  let uv: UnsafeMutablePointer<uv_loop_t>
  private let name: String
  /// The handle through which other threads wake the loop.
  private let wake: UnsafeMutablePointer<uv_async_t>
  /// The handle that keeps libuv from blocking while `ready` or `deferred` holds work; see `setIdling`.
  private let idle: UnsafeMutablePointer<uv_idle_t>

  private let remote = Mutex(Remote())
  /// Counts threads that have added to `remote` but not yet woken the loop; `wake` must stay open until they have.
  private let wakesUnderWay = Atomic<Int>(0)
  /// The thread in `run`, or 0.
  private let thread = Atomic<UInt>(0)

  /// Work that runs after the current libuv callback.
  private var ready = Deque<Work>()
  /// Work that becomes ready in libuv's next turn.
  private var deferred: [Work] = []
  /// The address of the running job, by which `enqueue` recognizes a job that enqueues itself; see `run(_:)`.
  private var runningJobAddress: UInt?
  /// Whether the running job has enqueued itself, in which case `run(_:)` continues it at once.
  private var hasReenqueuedItself = false
  /// Processes that `ChildProcess` started and has not reaped yet.
  var children: Set<Int32> = []
  package let listeners = ListeningSockets()
  package let taskFailures = TaskFailures()
  /// True during a libuv callback or a job; work enqueued then needs no wake-up.
  private var isInCallback = false
  private var isIdleHandleActive = false
  private var isStopping = false
  /// `nil` until the body of `runToCompletion` has returned; then the kinds of the handles that were found open.
  private var leakedHandles: [String]?
  /// The host name resolver.
  private(set) var lookups: NameLookups!
  /// The read buffer shared by all streams and sockets. Handlers must consume its bytes before they return.
  let readBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 65_536, alignment: 16)

  /// `readBuffer` as libuv takes it.
  var nativeReadBuffer: uv_buf_t { uv_buf_t(UnsafeRawBufferPointer(readBuffer)) }
  /// Scratch space for transformed input, such as decrypted TLS data. Its contents are valid until the handler that
  /// receives them returns. Use it on the loop only.
  public let workBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 16_384, alignment: 16)

  /// The maximum number of jobs to run before libuv polls for events again.
  private static let maximumJobsPerPoll = 4096

  /// Creates a loop without starting it, and makes the process ignore `SIGPIPE`.
  /// - Parameter name: the thread's name, at most 15 bytes (prctl(2), PR_SET_NAME).
  /// - Throws: the system's error, usually `UVError.tooManyFiles`.
  public init(name: String = "hero-loop") throws(UVError) {
    self.name = name
    // Writing to a disconnected peer must fail, not kill the process. Children start with the default action.
    signal(SIGPIPE, SIG_IGN)
    uv = .allocate(capacity: 1)
    wake = .allocate(capacity: 1)
    idle = .allocate(capacity: 1)
    let error = uv_loop_init(uv)
    guard error == 0 else {
      isStopping = true
      throw UVError(code: error, operation: "create an event loop")
    }
    uv.pointee.data = Unmanaged.passUnretained(self).toOpaque()
    let wakeError = uv_async_init(uv, wake) { EventLoop.of($0!.pointee.loop).runCallback { $0.takeRemote() } }
    guard wakeError == 0 else {
      isStopping = true
      uv_loop_close(uv)
      throw UVError(code: wakeError, operation: "create an event loop")
    }
    wake.pointee.data = nil
    uv_idle_init(uv, idle)
    idle.pointee.data = nil
    lookups = NameLookups(on: self)
  }

  deinit {
    // A loop that never ran still owns its descriptors.
    if !isStopping { closeLoop() }
    readBuffer.deallocate()
    workBuffer.deallocate()
    uv.deallocate()
    wake.deallocate()
    idle.deallocate()
  }

  static func of(_ uv: UnsafeMutablePointer<uv_loop_t>) -> EventLoop {
    Unmanaged.fromOpaque(uv.pointee.data).takeUnretainedValue()
  }

  // MARK: Running

  /// Runs on a thread of its own until `stop`.
  public func start() {
    let (ownThread, error) = OwnThread.create(stackBytes: 8 << 20, isDetached: false) {
      hero_set_thread_name(self.name)
      self.run()
    }
    precondition(error == 0, "cannot create a thread: \(error)")
    remote.withLock { $0.ownThread = ownThread }
  }

  /// Starts the loop, runs `body` on it and stops it, while the calling thread waits. For the main loop of a process.
  ///
  /// Unlike `start` and `stop`, this does not use Swift's global executor, whose threads take time to start and wake
  /// the process every second.
  /// - Returns: the result of `body`, and the kinds of the handles that it failed to close. If there are any, the loop is
  ///   abandoned with its remaining work, so that the process can still exit in order.
  public func runToCompletion<Value: Sendable>(
    _ body: @escaping @Sendable () async -> Value
  ) -> (value: Value, leaked: [String]) {
    let value = Mutex<Value?>(nil)
    start()
    Task(executorPreference: self) {
      let result = await body()
      value.withLock { $0 = result }
      self.execute { self.stopOrAbandon() }
    }
    if let ownThread = remote.withLock({ $0.ownThread.take() }) { pthread_join(ownThread, nil) }
    return (value.withLock { $0! }, leakedHandles ?? [])
  }

  private func stopOrAbandon() {
    leakedHandles = []
    if findLeaks() { uv_stop(uv) } else { beginStop() }
  }

  /// Once the body of `runToCompletion` has returned, records the open handles and returns whether there are any.
  private func findLeaks() -> Bool {
    if leakedHandles == [] { leakedHandles = handleKinds { !$0.isClosed } }
    return leakedHandles?.isEmpty == false
  }

  /// Makes `run` look for leaks if remaining work opens a handle, which could keep the loop running for ever.
  func noteOpenedHandle() { if leakedHandles != nil { uv_stop(uv) } }

  /// Runs on the calling thread until `stop`.
  public func run() {
    let isFirst = thread.compareExchange(expected: 0, desired: UInt(pthread_self()), ordering: .relaxed).exchanged
    precondition(isFirst && !isStopping, "the event loop is running or has already run")
    repeat {
      runCallback { $0.takeRemote() }
      uv_run(uv, UV_RUN_DEFAULT)
    } while !findLeaks() && !isDone
    if !findLeaks() { closeLoop() }
    thread.store(0, ordering: .relaxed)
    for waiter in remote.withLock({ exchange(&$0.stopWaiters, with: []) }) { waiter.resume() }
  }

  /// Whether nothing is left to run. If so, it marks the loop as stopped, and later work is dropped.
  private var isDone: Bool {
    remote.withLock {
      if $0.work.isEmpty && ready.isEmpty && uv_loop_alive(uv) == 0 { $0.isStopped = true }
      return $0.isStopped
    }
  }

  private func closeLoop() {
    isStopping = true
    // A thread that enqueued just before the stop may still be about to wake the loop.
    while wakesUnderWay.load(ordering: .acquiring) != 0 { sched_yield() }
    uv_close(UnsafeMutableRawPointer(wake).assumingMemoryBound(to: uv_handle_t.self), nil)
    uv_close(UnsafeMutableRawPointer(idle).assumingMemoryBound(to: uv_handle_t.self), nil)
    uv_run(uv, UV_RUN_DEFAULT)
    precondition(uv_loop_close(uv) == 0, "an event loop ended with open handles: \(handleKinds { _ in true })")
  }

  /// Stops the loop once enqueued work and thread pool work have finished, and joins the thread that `start` created.
  /// Close every handle first. Work enqueued after the stop is dropped.
  ///
  /// Not to be called by a task that itself runs on this loop.
  public func stop() async {
    precondition(!isCurrent, "an event loop cannot wait for its own end")
    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
      let isStopped = remote.withLock {
        if !$0.isStopped { $0.stopWaiters.append(continuation) }
        return $0.isStopped
      }
      if isStopped { continuation.resume() } else { execute { self.beginStop() } }
    }
    if let ownThread = remote.withLock({ $0.ownThread.take() }) { pthread_join(ownThread, nil) }
  }

  private func beginStop() {
    guard !isStopping else { return }
    let open = handleKinds { !$0.isClosed }
    precondition(open.isEmpty, "handles are open at the end of an event loop: \(open)")
    isStopping = true
    // This lets uv_run return once no request is pending; until then the loop can still be woken.
    uv_unref(UnsafeMutableRawPointer(wake).assumingMemoryBound(to: uv_handle_t.self))
  }

  /// Whether the caller is on the loop's thread.
  public var isCurrent: Bool { thread.load(ordering: .relaxed) == UInt(pthread_self()) }

  /// Traps unless the caller is on the loop's thread.
  @inline(__always)
  public func preconditionCurrent() { precondition(isCurrent, "not on the event loop's thread") }

  /// Milliseconds of the monotonic clock at the start of this turn of the loop.
  public var nowMilliseconds: UInt64 { uv_now(uv) }

  /// The sorted kinds of all handles still registered with libuv, excluding the loop's own.
  public var liveHandles: [String] {
    preconditionCurrent()
    return handleKinds { _ in true }
  }

  private func handleKinds(where isIncluded: (LoopHandle) -> Bool) -> [String] {
    var handles: [LoopHandle] = []
    withUnsafeMutablePointer(to: &handles) {
      uv_walk(
        uv,
        { handle, handles in
          guard handle!.pointee.data != nil else { return }
          handles!.assumingMemoryBound(to: [LoopHandle].self).pointee.append(LoopHandle.of(handle!))
        }, $0)
    }
    return handles.filter(isIncluded).map(\.kind).sorted()
  }

  // MARK: Executor

  public func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    if isCurrent && runningJobAddress == Self.address(job) { hasReenqueuedItself = true } else { enqueue(.job(job)) }
  }

  /// Schedules `body` on the loop; it never runs synchronously. Safe to call from any thread.
  public func execute(_ body: @escaping @Sendable () -> Void) { enqueue(.body(body)) }

  /// Runs `body` synchronously if the caller is on the loop, and otherwise schedules it there.
  @inline(__always)
  func runOrExecute(_ body: @escaping @Sendable () -> Void) { if isCurrent { body() } else { execute(body) } }

  /// Runs `body` after all callbacks of libuv's current phase, and before it next polls for I/O. Work that `body`
  /// itself defers runs after that poll, so repeated calls do not starve I/O. Call it on the loop.
  public func executeInNextTurn(_ body: @escaping @Sendable () -> Void) {
    preconditionCurrent()
    deferred.append(.body(body))
    setIdling(true)
  }

  /// Runs `body` after the loop has next polled for I/O. Call it on the loop.
  public func executeAfterPoll(_ body: @escaping @Sendable () -> Void) {
    // libuv runs timers, then deferred work, then polls. Only work that is deferred twice surely follows a poll.
    executeInNextTurn { self.executeInNextTurn(body) }
  }

  /// Suspends until the loop has polled for I/O, so that long work lets clients be served. Any task may call this.
  public func yieldToIO() async {
    await withCheckedContinuation { continuation in runOrExecute { self.executeAfterPoll { continuation.resume() } } }
  }

  /// Suspends until the work that is ready, and all that it causes, has run. Call it on the loop.
  package func finishReadyWork() async {
    guard hasReadyWork else { return }
    await withCheckedContinuation { continuation in executeInNextTurn { continuation.resume() } }
  }

  /// Whether other work waits to run before the loop polls again. Call it on the loop.
  public var hasReadyWork: Bool { !ready.isEmpty }

  public func checkIsolated() { preconditionCurrent() }
  public func isIsolatingCurrentContext() -> Bool? { isCurrent }

  private func enqueue(_ work: Work) {
    if isCurrent && isInCallback { ready.append(work) } else { send(work) }
  }

  /// Adds work to the locked queue, and wakes the loop if that queue was empty.
  private func send(_ work: Work) {
    let mustWake = remote.withLock {
      guard !$0.isStopped else { return false }
      $0.work.append(work)
      guard $0.work.count == 1 else { return false }
      wakesUnderWay.add(1, ordering: .relaxed)
      return true
    }
    guard mustWake else { return }
    uv_async_send(wake)
    wakesUnderWay.subtract(1, ordering: .releasing)
  }

  /// Runs `body`, then the work it enqueued. Every libuv callback must go through this.
  @inline(__always)
  func runCallback(_ body: (EventLoop) -> Void) {
    isInCallback = true
    body(self)
    if !ready.isEmpty || isIdleHandleActive { runReady() }
    isInCallback = false
  }

  private func takeRemote() {
    remote.withLock {
      ready.append(contentsOf: $0.work)
      // Release the capacity after a large burst.
      $0.work.removeAll(keepingCapacity: $0.work.capacity <= Self.maximumJobsPerPoll)
    }
  }

  private func runReady() {
    var count = 0
    while count < Self.maximumJobsPerPoll, let work = ready.popFirst() {
      count += 1
      switch work {
      case .job(let job): run(job)
      case .body(let body): body()
      }
    }
    setIdling(!ready.isEmpty || !deferred.isEmpty)
  }

  private func takeDeferred() {
    ready.append(contentsOf: deferred)
    deferred.removeAll()
  }

  /// Runs a job until it suspends.
  ///
  /// On each call into an actor and each return, the runtime compares the executors passed here with the actor's
  /// executor and the task's preference, and re-enqueues the task if either differs (`mustSwitchToRun` in Swift's
  /// Actor.cpp). An executor cannot query a task's preference or infer it from how the task was enqueued. Re-enqueues
  /// per call to another actor on the loop, measured with Swift 6.3.1:
  ///
  ///                                       with preference   without
  ///     runSynchronously(isolatedTo:…)                  0         2
  ///     runSynchronously(on:)                           2         0
  ///
  /// A job starts with the variant that suits a task with a preference. A task re-enqueues itself while running only
  /// because of this mismatch, not because it suspended. In that case `enqueue` does not queue the job but sets
  /// `hasReenqueuedItself`, and the job continues immediately with the other variant. That costs one switch per
  /// resumption instead of two per call. It also ensures that no other job runs between two calls, or between a check
  /// and the suspension that follows it.
  private func run(_ job: UnownedJob) {
    runningJobAddress = Self.address(job)
    var hasPreference = true
    repeat {
      hasReenqueuedItself = false
      if hasPreference {
        job.runSynchronously(isolatedTo: asUnownedSerialExecutor(), taskExecutor: asUnownedTaskExecutor())
      } else {
        job.runSynchronously(on: asUnownedSerialExecutor())
      }
      hasPreference.toggle()
    } while hasReenqueuedItself
    runningJobAddress = nil
  }

  /// Identifies a job by its pointer, since `UnownedJob` exposes no identity.
  private static func address(_ job: UnownedJob) -> UInt { unsafeBitCast(job, to: UInt.self) }

  /// Starts or stops the idle handle. While it is active, libuv does not block and runs remaining jobs each iteration.
  private func setIdling(_ isIdleHandleActive: Bool) {
    guard isIdleHandleActive != self.isIdleHandleActive else { return }
    self.isIdleHandleActive = isIdleHandleActive
    if isIdleHandleActive {
      uv_idle_start(idle) { EventLoop.of($0!.pointee.loop).runCallback { $0.takeDeferred() } }
    } else {
      uv_idle_stop(idle)
    }
  }
}

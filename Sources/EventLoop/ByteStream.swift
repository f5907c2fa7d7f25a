import CLibUV
import Glibc

/// A connected byte stream: TCP, a unix socket or a pipe.
///
/// Reading passes whole buffers to a handler without copying. Writing tries the socket first and queues what does not
/// fit; a writer applies backpressure by awaiting `drained()`.
public class ByteStream: LoopHandle, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  /// What reading delivers.
  // @unchecked: the bytes are borrowed from the loop, and used on its thread only, before the handler returns.
  public enum ReadEvent: @unchecked Sendable {
    /// Received data, valid only until the handler returns.
    case bytes(UnsafeRawBufferPointer)
    /// The peer has closed its sending half.
    case end
    /// The connection failed; it can no longer be read or written.
    case failed(UVError)
  }

  private var handler: ((ReadEvent) -> Void)?
  private var isReading = false
  /// The first error; once it is set, writes are dropped.
  private var failure: UVError?
  /// Writers that wait in `drained`.
  private lazy var writers = Waiters(on: loop)
  private var shutdownWaiter: CheckedContinuation<UVError?, Never>?

  /// `drained()` returns when at most this many bytes are queued.
  public static let lowWater = 65_536

  private var stream: UnsafeMutablePointer<uv_stream_t> { pointer() }

  // MARK: Reading

  /// Delivers what arrives to `handler`, until `stopReading`, the end, or an error.
  public func startReading(_ handler: @escaping (ReadEvent) -> Void) {
    loop.preconditionCurrent()
    guard !isClosed else { return }
    self.handler = handler
    guard !isReading else { return }
    isReading = true
    let code = uv_read_start(
      stream,
      { handle, _, buffer in buffer!.pointee = EventLoop.of(handle!.pointee.loop).nativeReadBuffer },
      { handle, count, buffer in
        guard count != 0 else { return }
        let stream = ByteStream.of(handle!)
        stream.loop.runCallback { _ in stream.received(count, buffer!.pointee.base) }
      })
    if code < 0 { fail(UVError(code: code, operation: "read")) }
  }

  /// Handles a read callback. `count` is the number of bytes at `base`, or libuv's negative error code.
  private func received(_ count: Int, _ base: UnsafeMutablePointer<CChar>?) {
    if count > 0 {
      handler?(.bytes(UnsafeRawBufferPointer(start: base, count: count)))
      return
    }
    stopReading()
    if count == Int(UV_EOF.rawValue) {
      handler?(.end)
    } else {
      let error = UVError(code: Int32(count), operation: "read")
      if failure == nil { failure = error }
      writers.resumeAll()
      handler?(.failed(error))
    }
  }

  /// Delivers what has arrived, and the end if it follows, without waiting for the loop's next poll.
  /// - Parameter limit: reading stops beyond this many bytes, in case the peer keeps writing.
  func readNow(beyond limit: Int) {
    var total = 0
    while total <= limit, handler != nil, let descriptor = fileDescriptor {
      let buffer = loop.nativeReadBuffer
      let count = Glibc.read(descriptor, buffer.base, buffer.len)
      if count < 0, errno == EINTR { continue }
      if count < 0, errno == EAGAIN { return }
      guard count > 0 else { return received(count == 0 ? Int(UV_EOF.rawValue) : -Int(errno), nil) }
      received(count, buffer.base)
      total += count
    }
  }

  /// Pauses delivery until `startReading`. The peer sees backpressure once the kernel's buffers are full.
  public func stopReading() {
    loop.preconditionCurrent()
    guard isReading else { return }
    isReading = false
    uv_read_stop(stream)
  }

  // MARK: Writing

  /// Bytes accepted by `write` that the system has not taken yet.
  public var queuedBytes: Int { isClosed ? 0 : uv_stream_get_write_queue_size(stream) }

  /// Whether the peer has closed its sending half. This works even while reading is paused, unless unread data fills
  /// the kernel's buffers (poll(2), `POLLRDHUP`).
  public var peerHasEnded: Bool {
    guard let descriptor = fileDescriptor else { return true }
    // 0x2000 is POLLRDHUP, which glibc hides without _GNU_SOURCE.
    var state = pollfd(fd: descriptor, events: 0x2000, revents: 0)
    return poll(&state, 1, 0) > 0
  }

  /// Whether the `.end` of a socket stands for an error, such as a reset. libuv reports an end if one arrives together
  /// with data, and so does the system once a write has had the error. Call it once, since it clears the socket's error.
  package func endHidesError() -> Bool {
    var (code, size): (Int32, socklen_t) = (0, 4)
    guard let descriptor = fileDescriptor, getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &size) == 0 else {
      return true
    }
    // This error follows a write to a peer that had closed in order.
    return [-code, failure?.code ?? 0].contains { $0 != 0 && $0 != UVError.brokenPipe }
  }

  /// Sends bytes in order without blocking. An error surfaces as `.failed` and in `drained()`; later writes are
  /// dropped.
  public func write(_ bytes: [UInt8]) {
    loop.preconditionCurrent()
    guard !isClosed, failure == nil, !bytes.isEmpty else { return }
    let written = bytes.withUnsafeBytes { raw -> Int32 in
      var buffer = uv_buf_t(raw)
      return uv_try_write(stream, &buffer, 1)
    }
    if written == bytes.count { return }
    if written < 0 && written != UVError.tryAgain { return fail(UVError(code: written, operation: "write")) }
    enqueue(PendingWrite(bytes), from: max(0, Int(written)))
  }

  /// Keeps queued bytes alive until libuv has written them.
  private final class PendingWrite {
    let bytes: [UInt8]
    init(_ bytes: [UInt8]) { self.bytes = bytes }
  }

  private func enqueue(_ pending: PendingWrite, from start: Int) {
    let request = UnsafeMutablePointer<uv_write_t>.allocate(capacity: 1)
    request.initialize(to: uv_write_t())
    request.pointee.data = Unmanaged.passRetained(pending).toOpaque()
    // The pointer outlives the closure: an array's storage stays where it is as long as someone holds the array, and
    // `pending`, which nobody changes, does so until the callback.
    var buffer = pending.bytes.withUnsafeBytes { uv_buf_t(UnsafeRawBufferPointer(rebasing: $0[start...])) }
    let error = uv_write(request, stream, &buffer, 1) { request, status in
      let stream = ByteStream.of(request!.pointee.handle)
      ByteStream.release(request!)
      stream.loop.runCallback { _ in stream.writeCompleted(status) }
    }
    if error < 0 {
      Self.release(request)
      fail(UVError(code: error, operation: "write"))
    }
  }

  private static func release(_ request: UnsafeMutablePointer<uv_write_t>) {
    Unmanaged<PendingWrite>.fromOpaque(request.pointee.data).release()
    request.deallocate()
  }

  private func writeCompleted(_ status: Int32) {
    if status < 0 && !isClosed { return fail(UVError(code: status, operation: "write")) }
    writers.resumeAll()
  }

  private func fail(_ error: UVError) {
    guard failure == nil else { return }
    failure = error
    writers.resumeAll()
    // Report later: the caller of `write` does not expect a reentrant callback.
    loop.execute { self.deliverFailure() }
  }

  /// Delivers any unread data, which may explain why the peer disconnected, and then the error.
  private func deliverFailure() {
    guard let failure, let descriptor = fileDescriptor else { return }
    // Bound the reads in case the peer keeps sending.
    for _ in 0..<64 where isReading {
      let count = Glibc.read(descriptor, loop.readBuffer.baseAddress!, loop.readBuffer.count)
      guard count > 0 else { break }
      handler?(.bytes(UnsafeRawBufferPointer(start: loop.readBuffer.baseAddress!, count: count)))
    }
    stopReading()
    handler?(.failed(failure))
  }

  /// Waits until at most `lowWater` bytes are queued, so that a fast writer cannot exhaust memory.
  /// - Throws: the connection's error, or `UVError.cancelled` if the stream is closed.
  public func drained() async throws(UVError) { try await drained(to: Self.lowWater) }

  /// Returns when at most `limit` bytes are queued.
  /// - Throws: as `drained()`.
  public func drained(to limit: Int) async throws(UVError) {
    await writers.wait(while: { queuedBytes > limit && currentError == nil })
    if let error = currentError { throw error }
  }

  private var currentError: UVError? {
    failure ?? (isClosed ? UVError(code: UVError.cancelled, operation: "write") : nil)
  }

  /// Flushes the write queue and closes the sending half; reading continues. Call it at most once.
  /// - Throws: the connection's error, or `UVError.cancelled` if the stream is closed before the flush ends.
  public func shutdownWrite() async throws(UVError) {
    loop.preconditionCurrent()
    if let error = currentError { throw error }
    precondition(shutdownWaiter == nil, "shutdownWrite is already in progress")
    let request = UnsafeMutablePointer<uv_shutdown_t>.allocate(capacity: 1)
    let error = await withCheckedContinuation { continuation in
      shutdownWaiter = continuation
      let code = uv_shutdown(request, stream) { request, status in
        let stream = ByteStream.of(request!.pointee.handle)
        request!.deallocate()
        stream.loop.runCallback { _ in stream.endShutdown(status) }
      }
      if code < 0 {
        request.deallocate()
        endShutdown(code)
      }
    }
    if let error { throw error }
  }

  /// Closes immediately and discards queued bytes. The peer sees a reset if the transport supports one.
  public func reset() { close() }

  private func endShutdown(_ status: Int32) {
    shutdownWaiter.take()?.resume(returning: status < 0 ? UVError(code: status, operation: "shut down") : nil)
  }

  override func willClose() {
    isReading = false
    handler = nil
    writers.resumeAll()
  }
}

extension uv_buf_t {
  /// Borrows the bytes without copying them.
  init(_ bytes: UnsafeRawBufferPointer) {
    self.init(base: .init(mutating: bytes.baseAddress?.assumingMemoryBound(to: CChar.self)), len: bytes.count)
  }
}

import CLibUV
import Glibc

/// A TCP connection. It sends small writes immediately (`TCP_NODELAY`) and detects a dead peer within a minute
/// (`TCPStream.acknowledgementTimeout`), whether or not data is in flight.
public final class TCPStream: ByteStream, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  private init(on loop: EventLoop) throws(UVError) {
    super.init(uv_tcp_t.self, kind: "tcp", on: loop)
    try UVError.check(uv_tcp_init(loop.uv, pointer()), "create a socket")
    opened()
  }

  /// Takes ownership of a connected, close-on-exec socket. If libuv rejects it, closes it and returns `nil`.
  static func adopt(_ descriptor: Int32, on loop: EventLoop) -> TCPStream? {
    let stream = try? TCPStream(on: loop)
    guard let stream, uv_tcp_open(stream.pointer(), descriptor) == 0 else {
      stream?.close()
      Glibc.close(descriptor)
      return nil
    }
    stream.setOptions()
    return stream
  }

  /// Opens a connection. Cancelling the task aborts the attempt immediately.
  /// - Throws: the error of connect(2), or `UVError.cancelled` if the task is cancelled. No handle is left open.
  public static func connect(to address: SocketAddress, on loop: EventLoop) async throws(UVError) -> TCPStream {
    let stream = try TCPStream(on: loop)
    let status = await stream.connect(to: address)
    guard status == 0 else {
      stream.close()
      throw UVError(code: status, operation: "connect to \(address)")
    }
    stream.setOptions()
    return stream
  }

  /// How long data may go unacknowledged before the connection fails with `ETIMEDOUT` (tcp(7), `TCP_USER_TIMEOUT`). It
  /// also applies to a live peer that stops reading (RFC 9293, section 3.8.6.1), so a server's write timeout should not
  /// exceed it.
  public static let acknowledgementTimeout = Duration.seconds(60)
  /// The idle time before the first keep-alive probe and the interval between probes, in seconds.
  private static let keepAliveSeconds: Int32 = 15

  private func setOptions() {
    uv_tcp_nodelay(pointer(), 1)
    guard let descriptor = fileDescriptor else { return }
    // With a user timeout set, the kernel ignores the probe count, so TCP_KEEPCNT is not needed.
    setSocketOption(descriptor, SO_KEEPALIVE, 1, level: SOL_SOCKET)
    setSocketOption(descriptor, TCP_KEEPIDLE, Self.keepAliveSeconds)
    setSocketOption(descriptor, TCP_KEEPINTVL, Self.keepAliveSeconds)
    setSocketOption(descriptor, TCP_USER_TIMEOUT, Int32(Self.acknowledgementTimeout.milliseconds))
  }

  /// - Returns: libuv's status. When the task is cancelled, the caller has to close the stream.
  private func connect(to address: SocketAddress) async -> Int32 {
    if Task.isCancelled { return UVError.cancelled }
    let connectStatus = Promise<Int32>(on: loop)
    let request = UnsafeMutablePointer<uv_connect_t>.allocate(capacity: 1)
    request.initialize(to: uv_connect_t())
    request.pointee.data = Unmanaged.passRetained(connectStatus).toOpaque()
    let code = address.withSockaddr {
      uv_tcp_connect(request, pointer(), $0) { request, status in
        let loop = EventLoop.of(request!.pointee.handle.pointee.loop)
        let connectStatus = TCPStream.takePromise(of: request!)
        loop.runCallback { _ in connectStatus.resolve(status) }
      }
    }
    if code < 0 {
      _ = Self.takePromise(of: request)
      return code
    }
    return await connectStatus.valueUnlessCancelled() ?? UVError.cancelled
  }

  /// Frees a connect request and returns the promise that it retained.
  private static func takePromise(of request: UnsafeMutablePointer<uv_connect_t>) -> Promise<Int32> {
    defer { request.deallocate() }
    return Unmanaged<Promise<Int32>>.fromOpaque(request.pointee.data).takeRetainedValue()
  }

  /// The other end, `nil` when the connection is already gone.
  public var peerAddress: SocketAddress? {
    isClosed ? nil : SocketAddress { uv_tcp_getpeername(pointer(), $0, $1) }
  }
  /// This end, `nil` when it is closed.
  public var localAddress: SocketAddress? {
    isClosed ? nil : SocketAddress { uv_tcp_getsockname(pointer(), $0, $1) }
  }

  /// Closes at once with a reset; what is queued is lost.
  public override func reset() {
    setResetsOnClose(true)
    close()
  }

  /// Whether closing resets the connection (socket(7), `SO_LINGER` 0), also if the kernel does so for a dead process.
  package func setResetsOnClose(_ resets: Bool) {
    loop.preconditionCurrent()
    var linger = linger(l_onoff: resets ? 1 : 0, l_linger: 0)
    if let descriptor = fileDescriptor {
      setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout.size(ofValue: linger)))
    }
  }
}

import CLibUV
import Glibc

/// Accepts TCP connections.
public final class TCPListener: SocketListener, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  /// Binds to `address` and starts accepting.
  /// - Parameters:
  ///   - backlog: connections that the system holds until they are accepted (listen(2)).
  ///   - segment: the maximum segment size in bytes for both directions, announced to each peer as it connects (tcp(7),
  ///     `TCP_MAXSEG`); `nil` uses the interface's default.
  ///   - onConnection: gets each connection, on the loop.
  /// - Throws: the error of bind(2) or listen(2).
  public static func listen(
    on loop: EventLoop, address: SocketAddress, backlog: Int32 = 1024, segment: Int32? = nil,
    onConnection: @escaping (TCPStream) -> Void
  ) throws(UVError) -> TCPListener {
    let operation = "listen on \(address)"
    let descriptor = try loop.listeners.claim("\(address)") { () throws(UVError) in
      let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
      let descriptor = socket(Int32(address.family), type, 0)
      guard descriptor >= 0 else { throw UVError(errno: errno, operation: operation) }
      // Let a restarted node rebind its port while old connections are still in TIME_WAIT.
      setSocketOption(descriptor, SO_REUSEADDR, 1, level: SOL_SOCKET)
      if let segment { setSocketOption(descriptor, TCP_MAXSEG, segment) }
      let isBound = address.withSockaddr { bind(descriptor, $0, address.sockaddrSize) == 0 }
      guard isBound, Glibc.listen(descriptor, backlog) == 0 else {
        let error = errno
        Glibc.close(descriptor)
        throw UVError(errno: error, operation: operation)
      }
      return descriptor
    }
    let listener = TCPListener(descriptor, on: loop) { connection in
      if let stream = TCPStream.adopt(connection, on: loop) { onConnection(stream) }
    }
    try listener.start(operation)
    return listener
  }

  /// Where it listens, with the port that the system chose; `nil` when it is closed.
  public var localAddress: SocketAddress? {
    guard !isClosed else { return nil }
    return SocketAddress { address, size in
      var length = socklen_t(size.pointee)
      return getsockname(descriptor, address, &length)
    }
  }
}

/// Sets an integer option with setsockopt(2), ignoring errors.
func setSocketOption(_ descriptor: Int32, _ option: Int32, _ value: Int32, level: Int32 = Int32(IPPROTO_TCP)) {
  var value = value
  setsockopt(descriptor, level, option, &value, socklen_t(MemoryLayout<Int32>.size))
}

import CLibUV
import Glibc

/// A unix socket connection that knows its peer's user ID.
public final class LocalStream: ByteStream, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  /// The peer's user ID at the time it called connect(2) or listen(2) (unix(7), `SO_PEERCRED`).
  public let peerUID: UInt32

  private init(peerUID: UInt32, on loop: EventLoop) throws(UVError) {
    self.peerUID = peerUID
    super.init(uv_pipe_t.self, kind: "local", on: loop)
    try UVError.check(uv_pipe_init(loop.uv, pointer(), 0), "create a socket")
    opened()
  }

  /// Takes ownership of a connected, close-on-exec socket.
  /// - Throws: the system's error, after closing the socket.
  static func adopt(_ descriptor: Int32, on loop: EventLoop) throws(UVError) -> LocalStream {
    var peer = hero_credentials()
    do throws(UVError) {
      if hero_peer_credentials(descriptor, &peer) != 0 {
        throw UVError(errno: errno, operation: "read the peer's credentials")
      }
      let stream = try LocalStream(peerUID: peer.uid, on: loop)
      let code = uv_pipe_open(stream.pointer(), descriptor)
      if code == 0 { return stream }
      stream.close()
      throw UVError(code: code, operation: "use a socket")
    } catch {
      Glibc.close(descriptor)
      throw error
    }
  }

  /// Connects to the socket at a path of any length. Waits while the listener's backlog is full, until the task is
  /// cancelled.
  /// - Throws: the error of connect(2), or `UVError.cancelled` if the task is cancelled. No handle is left open.
  public static func connect(to path: String, on loop: EventLoop) async throws(UVError) -> LocalStream {
    let address = LocalAddress(path)
    let descriptor = try LocalAddress.makeSocket()
    var code = address.connect(descriptor)
    while code == EAGAIN, (try? await loop.sleep(for: .milliseconds(10))) != nil { code = address.connect(descriptor) }
    guard code == 0 else {
      Glibc.close(descriptor)
      if Task.isCancelled { throw UVError(code: UVError.cancelled, operation: "connect to \(path)") }
      throw UVError(errno: code, operation: "connect to \(path)")
    }
    return try adopt(descriptor, on: loop)
  }
}

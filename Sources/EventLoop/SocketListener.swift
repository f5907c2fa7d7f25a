import CLibUV
import Glibc

/// The base class of TCP and unix socket listeners. It owns the listening socket and the accept loop.
///
/// It polls the socket instead of using `uv_listen`, because libuv 1.44 cannot pause accepting, nor leave clients in
/// the listen backlog when descriptors run out. In that case libuv frees a descriptor that it keeps in reserve to
/// accept and close the waiting connections, and it spins if it has lost that reserve.
public class SocketListener: LoopHandle, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  let descriptor: Int32
  /// Takes ownership of each accepted socket, which is non-blocking and close-on-exec.
  private var onAccept: ((Int32) -> Void)?
  private var isPaused = false
  /// The backoff timer, set after an accept fails for lack of descriptors or memory.
  private var retryTimer: Timer?

  /// The maximum number of connections to accept before yielding to the loop.
  private static let acceptsInARow = 64
  /// How long to wait before accepting again after descriptors or memory ran out.
  private static let retryDelay = Duration.milliseconds(100)

  /// - Parameter descriptor: a listening socket, which the listener owns from now on.
  init(_ descriptor: Int32, on loop: EventLoop, _ onAccept: @escaping (Int32) -> Void) {
    self.descriptor = descriptor
    self.onAccept = onAccept
    super.init(uv_poll_t.self, kind: "listener", on: loop)
  }

  /// Starts accepting connections.
  /// - Throws: libuv's error, after closing the socket.
  func start(_ operation: @autoclosure () -> String) throws(UVError) {
    let code = uv_poll_init(loop.uv, pointer(), descriptor)
    guard code == 0 else {
      loop.listeners.forget(descriptor)
      Glibc.close(descriptor)
      throw UVError(code: code, operation: operation())
    }
    opened()
    watch()
  }

  private func watch() {
    guard !isClosed, !isPaused, retryTimer == nil else { return }
    uv_poll_start(pointer(), Int32(UV_READABLE.rawValue)) { handle, _, _ in
      let listener = SocketListener.of(handle!)
      listener.loop.runCallback { _ in listener.accept() }
    }
  }

  private func accept() {
    for _ in 0..<Self.acceptsInARow where !isClosed && !isPaused {
      let connection = hero_accept(descriptor)
      if connection >= 0 {
        if let onAccept { onAccept(connection) } else { Glibc.close(connection) }
        continue
      }
      switch errno {
      case EAGAIN: return
      case EMFILE, ENFILE, ENOBUFS, ENOMEM: return retryAcceptLater()
      // The connection was gone before it was accepted (accept(2), "Error handling"); the next one may not be.
      default: continue
      }
    }
  }

  private func retryAcceptLater() {
    uv_poll_stop(pointer())
    let retryTimer = Timer(on: loop)
    self.retryTimer = retryTimer
    retryTimer.schedule(after: Self.retryDelay) { [unowned self] in
      retryTimer.close()
      self.retryTimer = nil
      watch()
    }
  }

  /// Leaves new connections in the backlog until `resume`.
  public func pause() {
    loop.preconditionCurrent()
    guard !isClosed, !isPaused else { return }
    isPaused = true
    uv_poll_stop(pointer())
  }

  /// Resumes accepting connections after `pause`.
  public func resume() {
    loop.preconditionCurrent()
    guard isPaused else { return }
    isPaused = false
    watch()
  }

  override func willClose() {
    onAccept = nil
    retryTimer.take()?.close()
  }

  override func closeHandle() {
    super.closeHandle()
    if loop.listeners.areKept { return }
    loop.listeners.forget(descriptor)
    // libuv no longer polls the descriptor. Shut the socket down before closing it: a child that another thread is
    // forking may hold a copy until exec, which would keep the socket listening.
    shutdown(descriptor, Int32(SHUT_RDWR))
    Glibc.close(descriptor)
  }
}

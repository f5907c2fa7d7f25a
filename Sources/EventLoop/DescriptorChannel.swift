import CLibUV
import Glibc

/// One end of a socket pair by which a child process is handed descriptors, and says when it is ready for more
/// (unix(7), `SOCK_SEQPACKET`). Use it on the loop.
public final class DescriptorChannel: @unchecked Sendable {
  // @unchecked: as LoopHandle.

  private let socket: Int32
  private let watch: DescriptorWatch
  private let waiters: Waiters
  /// Whether a message has arrived that `receive` has not returned yet.
  private var hasMessage = false
  /// Whether this end or the other one was closed.
  public var isClosed: Bool { watch.isClosed }

  /// Creates a channel, which the caller must close.
  /// - Returns: the channel, and the other end's descriptor, closed on exec, which the caller must close too. Its number
  ///   suits `ChildProcess.Options.inherited`.
  /// - Throws: the system's error, such as too many open files.
  public static func make(on loop: EventLoop) throws(UVError) -> (ours: DescriptorChannel, theirs: Int32) {
    let operation = "make a socket pair"
    var ends: [Int32] = [-1, -1]
    guard socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
      throw UVError(errno: errno, operation: operation)
    }
    defer { Glibc.close(ends[1]) }
    let theirs = ChildProcess.inheritableCopy(of: ends[1])
    do throws(UVError) {
      guard theirs >= 0 else { throw UVError(errno: errno, operation: operation) }
      return (try DescriptorChannel(ends[0], on: loop), theirs)
    } catch {
      for end in [ends[0], theirs] where end >= 0 { Glibc.close(end) }
      throw error
    }
  }

  private init(_ socket: Int32, on loop: EventLoop) throws(UVError) {
    self.socket = socket
    waiters = Waiters(on: loop)
    watch = try DescriptorWatch.open(socket, on: loop)
    do throws(UVError) { try watch.watch(.readable) { _ in self.read() } } catch {
      watch.close()
      throw error
    }
  }

  /// Sends a message without waiting. The receiver gets copies of the descriptors, so the caller may close its own.
  /// - Parameters:
  ///   - text: not empty, since the receiver could not tell that from EOF.
  ///   - descriptors: one to eight.
  /// - Throws: the error of sendmsg(2), or `UVError.cancelled` if the channel is closed. Nothing was sent then.
  public func send(_ text: String, descriptors: [Int32]) throws(UVError) {
    let operation = "send descriptors"
    guard !isClosed else { throw UVError(code: UVError.cancelled, operation: operation) }
    guard hero_send_descriptors(socket, text, descriptors, descriptors.count) >= 0 else {
      throw UVError(errno: errno, operation: operation)
    }
  }

  /// Waits for a message, whether or not the task is cancelled, and discards its content.
  /// - Returns: `false` if the channel was closed without one.
  public func receive() async -> Bool {
    await waiters.wait(while: { !hasMessage && !isClosed })
    defer { hasMessage = false }
    return hasMessage
  }

  /// Closes this end. Idempotent.
  public func close() {
    guard !isClosed else { return }
    watch.close()
    Glibc.close(socket)
    waiters.resumeAll()
  }

  private func read() {
    var byte: UInt8 = 0
    let count = recv(socket, &byte, 1, Int32(MSG_DONTWAIT))
    if count < 0 && (errno == EAGAIN || errno == EINTR) { return }
    guard count > 0 else { return close() }
    hasMessage = true
    waiters.resumeAll()
  }
}

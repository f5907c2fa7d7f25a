import CLibUV
import Glibc

/// The failure of a libuv or system call.
public struct UVError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The libuv error code: a negated errno(3) or one of libuv's own.
  public let code: Int32
  /// What was attempted, e.g. `connect to 127.0.0.1:8082`.
  public let operation: String
  /// A more specific message from a higher layer, such as TLS.
  public let reason: String?

  /// Creates an error from a negative libuv code.
  public init(code: Int32, operation: String, reason: String? = nil) {
    self.code = code
    self.operation = operation
    self.reason = reason
  }

  /// Creates an error from the positive `errno` of a failed system call.
  public init(errno: Int32, operation: String) { self.init(code: -errno, operation: operation) }

  /// The symbolic name of the code, such as `ECONNRESET`.
  public var name: String { code == Self.quotaExceeded ? "EDQUOT" : String(cString: uv_err_name(code)) }
  /// The `reason` if there is one, otherwise the code's standard text, such as `connection reset by peer`.
  public var message: String {
    reason ?? (code == Self.quotaExceeded ? "disk quota exceeded" : String(cString: uv_strerror(code)))
  }
  public var description: String { "\(operation): \(message) (\(name))" }

  /// The peer aborted the connection.
  public static let connectionReset = UV_ECONNRESET.rawValue
  /// Nothing is listening at the address.
  public static let connectionRefused = UV_ECONNREFUSED.rawValue
  /// A write failed because the reading end is closed.
  public static let brokenPipe = UV_EPIPE.rawValue
  /// The task was cancelled or the handle was closed.
  public static let cancelled = UV_ECANCELED.rawValue
  /// The file or directory does not exist.
  public static let noEntry = UV_ENOENT.rawValue
  /// The process lacks the required permission.
  public static let accessDenied = UV_EACCES.rawValue
  /// Another socket is bound to the address.
  public static let addressInUse = UV_EADDRINUSE.rawValue
  /// The address is not local, or no ephemeral port is free.
  public static let addressNotAvailable = UV_EADDRNOTAVAIL.rawValue
  /// An argument is malformed or out of range.
  public static let invalid = UV_EINVAL.rawValue
  /// The path or descriptor refers to something other than a socket.
  public static let notSocket = UV_ENOTSOCK.rawValue
  /// A protocol on the connection, such as TLS, failed.
  public static let protocolError = UV_EPROTO.rawValue
  /// The peer did not respond in time.
  public static let timedOut = UV_ETIMEDOUT.rawValue
  /// The call would block, or a resource is temporarily unavailable.
  public static let tryAgain = UV_EAGAIN.rawValue
  /// The process has reached its descriptor limit.
  public static let tooManyFiles = UV_EMFILE.rawValue
  /// The system-wide limit on open files is reached.
  public static let tooManyFilesInSystem = UV_ENFILE.rawValue
  /// An allocation failed.
  public static let outOfMemory = UV_ENOMEM.rawValue
  /// The file system is full.
  public static let noSpace = UV_ENOSPC.rawValue
  /// The disk quota is exhausted. libuv has no constant for this code.
  public static let quotaExceeded = -EDQUOT
  /// The datagram exceeds the maximum size.
  public static let messageTooLong = UV_EMSGSIZE.rawValue

  /// Throws if a libuv call returned a negative code.
  static func check(_ code: Int32, _ operation: @autoclosure () -> String) throws(UVError) {
    if code < 0 { throw UVError(code: code, operation: operation()) }
  }
}

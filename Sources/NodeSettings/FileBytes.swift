import Glibc
import Terminal

/// A file's contents and permissions.
package struct FileBytes {
  /// The complete contents.
  package var bytes: [UInt8]
  /// `st_mode` of the file.
  package var mode: mode_t
  /// What decides the file's mode.
  private let control: Control

  private enum Control { case thisUser, anotherUser, readOnlyMount }

  /// Whether more users than necessary may read it. The group does not count for a mounted secret or another user's
  /// file, since that is how this user is given access.
  package var isReadableByOthers: Bool { grants(mode_t(control == .thisUser ? S_IRGRP | S_IROTH : S_IROTH)) }

  /// Whether users other than the owner may write it.
  package var isWritableByOthers: Bool { grants(mode_t(S_IWGRP | S_IWOTH)) }

  /// The permissions as chmod(1) takes them.
  var permissions: String { String(mode & 0o777, radix: 8) }

  /// Whether any of `bits` is set on a regular file; the mode of a pipe or device is ignored.
  private func grants(_ bits: mode_t) -> Bool { mode & bits != 0 && mode & mode_t(S_IFMT) == mode_t(S_IFREG) }

  /// Returns a warning if other users can read this secret file.
  func permissionWarning(at path: String) -> String? {
    guard isReadableByOthers else { return nil }
    return "\(path) is readable by other users (mode \(permissions)); \(remedy(at: path))"
  }

  /// Says how to make the file private without locking this user out.
  package func remedy(at path: String) -> String {
    switch control {
    case .thisUser: "run `chmod 600 \(path)`"
    case .anotherUser: "as root, run `chgrp \(getegid()) \(path) && chmod 640 \(path)`"
    case .readOnlyMount: "it is mounted read-only here, so give its source mode 0440 and group \(getegid())"
    }
  }

  /// A failed file operation.
  package struct Failure: Error, Equatable {
    /// The file's path, or a name such as "standard input".
    package let path: String
    /// The strerror(3) text or a custom message.
    package let reason: String
    /// The errno(3) value.
    package let code: Int32

    /// Creates a failure for `path` with an errno(3) code. `reason` defaults to the text of that code.
    package init(path: String, reason: String? = nil, code: Int32) {
      self.path = path
      self.reason = reason ?? errorText(code)
      self.code = code
    }
  }

  /// Reads a file to its end.
  /// - Parameter limit: the maximum size in bytes; a larger file fails with `EFBIG`.
  package static func read(_ path: String, limit: Int = 64 << 20) throws(Failure) -> FileBytes {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Failure(path: path, code: errno) }
    defer { close(descriptor) }
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { throw Failure(path: path, code: errno) }
    var volume = statvfs()
    let isReadOnly = fstatvfs(descriptor, &volume) == 0 && volume.f_flag & UInt(ST_RDONLY) != 0
    let control: Control =
      isReadOnly ? .readOnlyMount : [0, status.st_uid].contains(geteuid()) ? .thisUser : .anotherUser
    return FileBytes(bytes: try readAll(descriptor, named: path, limit: limit), mode: status.st_mode, control: control)
  }

  /// Reads an open descriptor, such as standard input, to its end. `path` only names it in errors.
  package static func readAll(_ descriptor: Int32, named path: String, limit: Int = 64 << 20) throws(Failure) -> [UInt8]
  {
    var bytes: [UInt8] = []
    while true {
      var count = 0
      let chunk = [UInt8](unsafeUninitializedCapacity: 1 << 16) { buffer, initialized in
        repeat { count = Glibc.read(descriptor, buffer.baseAddress, buffer.count) } while count < 0 && errno == EINTR
        initialized = max(count, 0)
      }
      if count < 0 { throw Failure(path: path, code: errno) }
      if count == 0 { return bytes }
      bytes += chunk
      if bytes.count > limit { throw Failure(path: path, reason: "is larger than \(limit) bytes", code: EFBIG) }
    }
  }
}

import CLibUV
import Glibc

/// The path of a unix socket, of any length (unix(7)).
///
/// A `sockaddr_un` holds 107 bytes. A longer path is reached through a descriptor of its directory, as
/// `/proc/self/fd/N/NAME`. That avoids both a symbolic link and chdir(2), which would affect all threads.
struct LocalAddress: CustomStringConvertible {
  static let maximumBytes = 107

  let path: String
  /// The path of the parent directory, or `.` for a bare name.
  let directory: String
  let name: String

  init(_ path: String) {
    self.path = path
    let slash = path.utf8.lastIndex(of: UInt8(ascii: "/"))
    name = String(slash.map { path[path.utf8.index(after: $0)...] } ?? path[...])
    directory = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
  }

  var description: String { path }

  /// Opens the directory with `O_PATH`, for use in path lookups only.
  func openDirectory() throws(UVError) -> Int32 {
    let descriptor = open(directory, Int32(HERO_O_PATH) | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open the directory \(directory)") }
    return descriptor
  }

  /// Calls `body` with the address as bind(2) and connect(2) take it.
  /// - Parameter directory: a descriptor of the directory, for a path that is too long.
  /// - Returns: what `body` returned, or -1 with `errno` for a name that is too long even so.
  func withSockaddr(_ directory: Int32, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
    let short = path.utf8.count <= Self.maximumBytes ? path : "/proc/self/fd/\(directory)/\(name)"
    guard short.utf8.count <= Self.maximumBytes, !short.hasZeroByte else {
      errno = short.hasZeroByte ? EINVAL : ENAMETOOLONG
      return -1
    }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    let offset = MemoryLayout<sockaddr_un>.offset(of: \.sun_path)!
    return withUnsafeMutableBytes(of: &address) { bytes in
      UnsafeMutableRawBufferPointer(rebasing: bytes[offset...]).copyBytes(from: short.utf8)
      let size = socklen_t(offset + short.utf8.count + 1)
      return body(bytes.baseAddress!.assumingMemoryBound(to: sockaddr.self), size)
    }
  }

  /// Creates a non-blocking, close-on-exec unix socket.
  static func makeSocket() throws(UVError) -> Int32 {
    let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
    let descriptor = socket(AF_UNIX, type, 0)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "create a socket") }
    return descriptor
  }

  /// Connects a socket. On a unix socket this succeeds or fails immediately.
  /// - Returns: 0, or `errno`: `EAGAIN` when the listener's backlog is full.
  func connect(_ descriptor: Int32) -> Int32 {
    var parent: Int32 = -1
    if path.utf8.count > Self.maximumBytes {
      do throws(UVError) { parent = try openDirectory() } catch { return -error.code }
    }
    defer { if parent >= 0 { close(parent) } }
    return withSockaddr(parent) { Glibc.connect(descriptor, $0, $1) } == 0 ? 0 : errno
  }
}

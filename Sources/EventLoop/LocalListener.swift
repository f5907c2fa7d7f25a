import CLibUV
import Glibc

/// Accepts connections on a unix socket that only the user of this process (and root) may connect to.
///
/// Closing the listener removes the socket file. A stale file left by a killed process is replaced; a socket that is
/// still in use is not.
public final class LocalListener: SocketListener, @unchecked Sendable {
  // @unchecked: as LoopHandle.

  private let address: LocalAddress
  /// A descriptor of the socket file's directory.
  private let directory: Int32
  /// The socket file as this listener created it.
  private let file: FileIdentity?

  /// Creates the socket file with mode 0600 and starts accepting.
  /// - Parameters:
  ///   - path: a path of any length, in a directory that no other user can write to.
  ///   - onConnection: gets each connection, on the loop.
  /// - Throws: `UVError.addressInUse` if the socket has a listener, `UVError.notSocket` if another kind of file is at
  ///   the path, or the system's error.
  public static func listen(
    on loop: EventLoop, path: String, backlog: Int32 = 1024, onConnection: @escaping (LocalStream) -> Void
  ) throws(UVError) -> LocalListener {
    let address = LocalAddress(path)
    let directory = try address.openDirectory()
    let descriptor: Int32
    do throws(UVError) {
      descriptor = try loop.listeners.claim(path) { () throws(UVError) in try bindAndListen(address, directory, backlog)
      }
    } catch {
      Glibc.close(directory)
      throw error
    }
    let listener = LocalListener(address, directory, descriptor, on: loop) { connection in
      if let stream = try? LocalStream.adopt(connection, on: loop) { onConnection(stream) }
    }
    do throws(UVError) { try listener.start("listen at \(path)") } catch {
      listener.close()
      throw error
    }
    return listener
  }

  private init(
    _ address: LocalAddress, _ directory: Int32, _ descriptor: Int32, on loop: EventLoop,
    _ onAccept: @escaping (Int32) -> Void
  ) {
    self.address = address
    self.directory = directory
    file = FileIdentity(address.name, in: directory)
    super.init(descriptor, on: loop, onAccept)
  }

  override func willClose() {
    super.willClose()
    // Remove the file only if it has not been replaced.
    if let file, !loop.listeners.areKept, FileIdentity(address.name, in: directory) == file {
      unlinkat(directory, address.name, 0)
    }
    Glibc.close(directory)
  }

  /// Creates the socket file and returns the listening descriptor.
  private static func bindAndListen(
    _ address: LocalAddress, _ directory: Int32, _ backlog: Int32
  ) throws(UVError) -> Int32 {
    let operation = "listen at \(address)"
    let descriptor = try LocalAddress.makeSocket()
    do throws(UVError) {
      try removeStale(address, in: directory)
      guard address.withSockaddr(directory, { bind(descriptor, $0, $1) }) == 0 else {
        throw UVError(errno: errno, operation: operation)
      }
      // The file briefly has the umask's mode, which is safe because nobody can connect before listen(2).
      guard fchmodat(directory, address.name, 0o600, 0) == 0, Glibc.listen(descriptor, backlog) == 0 else {
        let error = errno
        unlinkat(directory, address.name, 0)
        throw UVError(errno: error, operation: operation)
      }
      return descriptor
    } catch {
      Glibc.close(descriptor)
      throw error
    }
  }

  private static func removeStale(_ address: LocalAddress, in directory: Int32) throws(UVError) {
    guard let file = FileIdentity(address.name, in: directory) else { return }
    guard file.isSocket else { throw UVError(code: UVError.notSocket, operation: "listen at \(address)") }
    let probe = try LocalAddress.makeSocket()
    defer { Glibc.close(probe) }
    switch address.connect(probe) {
    case ECONNREFUSED: unlinkat(directory, address.name, 0)
    default: throw UVError(code: UVError.addressInUse, operation: "listen at \(address)")
    }
  }
}

/// Identifies a file by device and inode, to detect when it is replaced.
private struct FileIdentity: Equatable {
  let device: UInt
  let inode: UInt
  let isSocket: Bool

  /// Returns `nil` if the file does not exist.
  init?(_ name: String, in directory: Int32) {
    var status = stat()
    guard fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) == 0 else { return nil }
    device = UInt(status.st_dev)
    inode = UInt(status.st_ino)
    isSocket = status.st_mode & S_IFMT == S_IFSOCK
  }
}

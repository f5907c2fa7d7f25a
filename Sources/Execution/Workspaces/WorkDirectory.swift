import CDirectories
import Glibc
import Synchronization

/// The directory that holds the workspaces of a node's jobs. It stays open for this object's lifetime, and entries are
/// created and removed relative to the descriptor, so the path is resolved again only by `recreate`.
package final class WorkDirectory: Sendable {
  package let path: String
  let descriptor: Int32
  /// The id of the directory's mount. Other mounts below it do not belong to the node.
  private let mount: UInt64
  private let device: UInt64
  /// The inode with which each entry in use was created.
  private let inodes = Mutex<[FileName: ino_t]>([:])

  /// Opens the directory, creating it if needed. Sets mode 0711 regardless of the umask, so that jobs of other users
  /// can traverse it to reach their workspaces.
  /// - Throws: `UnusableWorkDirectory` if the path is a symbolic link (open(2), `O_NOFOLLOW`), is not a directory or
  ///   belongs to another user.
  init(at path: String) throws(UnusableWorkDirectory) {
    func refusal(_ reason: String) -> UnusableWorkDirectory { UnusableWorkDirectory(path: path, reason: reason) }
    guard mkdir(path, 0o711) == 0 || errno == EEXIST else { throw refusal("cannot be made: \(Self.errorText(errno))") }
    let descriptor = hero_open_directory(AT_FDCWD, path)
    guard descriptor >= 0 else {
      let code = errno
      var status = stat()
      guard lstat(path, &status) == 0, status.st_mode & S_IFMT != S_IFDIR else {
        throw refusal("cannot be opened: \(Self.errorText(code))")
      }
      let kind = status.st_mode & S_IFMT == S_IFLNK ? "is a symbolic link" : "is not a directory"
      throw refusal("\(kind); remove it, and the node makes a directory there")
    }
    var file = hero_file()
    let code = hero_describe(descriptor, &file) == 0 ? 0 : errno
    guard code == 0, file.owner == geteuid(), fchmod(descriptor, 0o711) == 0 else {
      let code = code == 0 ? errno : code
      close(descriptor)
      guard file.owner == geteuid() else {
        throw refusal("belongs to uid \(file.owner) and not to the node's own, \(geteuid()); remove it, or chown it")
      }
      throw refusal("cannot be used: \(Self.errorText(code))")
    }
    self.path = path
    self.descriptor = descriptor
    mount = file.mount
    device = file.device
  }

  deinit { close(descriptor) }

  /// Makes the directory again after it was deleted, and returns whether it did. Leaves `errno` as it was.
  func recreate() -> Bool {
    let code = errno
    defer { errno = code }
    guard let new = try? WorkDirectory(at: path), new.mount == mount, new.device == device else { return false }
    return withExtendedLifetime(new) {
      dup2(new.descriptor, descriptor) >= 0 && fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0
    }
  }

  /// Why its file system has no room for a workspace, if it has none. Blocking.
  var writeObstacle: String? {
    var status = statvfs()
    guard fstatvfs(descriptor, &status) == 0 else { return "cannot use \(path): \(Self.errorText(errno))" }
    if status.f_flag & UInt(ST_RDONLY) != 0 { return "the file system of \(path) is read-only" }
    // Each job that ends on a full disk frees a few blocks.
    let margin = min(status.f_blocks / 64, (16 << 20) / max(status.f_frsize, 1))
    let isFull = status.f_blocks > 0 && status.f_bavail <= margin || status.f_files > 0 && status.f_favail == 0
    return isFull ? "the file system of \(path) is full" : nil
  }

  /// Remembers which file a new entry is, since its job can rename it and put another in its place.
  func track(_ name: FileName) {
    let inode = inode(of: name)
    inodes.withLock { $0[name] = inode }
  }

  /// Ends `track`, and returns whether the file no longer has that name.
  func untrack(_ name: FileName) -> Bool {
    inodes.withLock { $0.removeValue(forKey: name) }.map { $0 != inode(of: name) } ?? false
  }

  /// Whether a tracked file no longer has its name.
  var hasRenamedEntries: Bool { inodes.withLock { $0 }.contains { $1 != inode(of: $0) } }

  private func inode(of name: FileName) -> ino_t? {
    var status = stat()
    return fstatat(descriptor, name.bytes, &status, AT_SYMLINK_NOFOLLOW) == 0 ? status.st_ino : nil
  }

  /// Whether an open file lies in the same mount.
  func isOnSameMount(_ file: hero_file) -> Bool { file.mount == mount && file.device == device }

  /// Opens a subdirectory.
  /// - Returns: a descriptor, or -1 with `errno`.
  package func open(_ name: FileName) -> Int32 { hero_open_directory(descriptor, name.bytes) }

  /// The names of all entries, in no order.
  /// - Returns: those that could be read; none when the directory is gone.
  package func names() -> [FileName] {
    let listing = hero_open_directory(descriptor, ".")
    guard listing >= 0 else { return [] }
    defer { close(listing) }
    let entries = EntryBuffer()
    var names: [FileName] = []
    while entries.read(listing) {
      while let entry = entries.next() { names.append(FileName(copying: entry.name)) }
    }
    return names
  }

  private static func errorText(_ code: Int32) -> String { String(cString: strerror(code)) }
}

/// Why a directory cannot hold the workspaces of a node.
public struct UnusableWorkDirectory: Error, Hashable, Sendable, CustomStringConvertible {
  /// The path of the rejected directory.
  public let path: String
  /// Completes "PATH …", and says what to do.
  public let reason: String

  public var description: String { "\(path) \(reason)" }
}

/// Reads the entries of directories by getdents64(2): the names are bytes, and the memory is used again for each
/// directory.
final class EntryBuffer {
  struct Entry {
    /// Valid until the buffer reads again.
    let name: UnsafePointer<CChar>
    let isDirectory: Bool
  }

  private static let size = 32_768
  // Raw memory, because the kernel fills it and the names are passed back to system calls unchanged.
  private let bytes = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 8)
  private var offset = 0
  private var count = 0

  deinit { bytes.deallocate() }

  /// Reads the next batch of entries of an open directory; `next` returns them one by one.
  /// - Returns: whether there were any; if not, `errno` is 0 at the directory's end.
  func read(_ directory: Int32) -> Bool {
    errno = 0
    offset = 0
    count = max(0, hero_read_entries(directory, bytes, Self.size))
    return count > 0
  }

  /// The next entry that was read, without `.` and `..`.
  func next() -> Entry? {
    // getdents(2), struct linux_dirent64: d_ino, d_off, d_reclen at 16, d_type at 18, d_name from 19 on with its NUL.
    while offset < count {
      let record = bytes + offset
      offset += Int(record.load(fromByteOffset: 16, as: UInt16.self))
      let name = UnsafePointer((record + 19).assumingMemoryBound(to: CChar.self))
      guard strcmp(name, ".") != 0 && strcmp(name, "..") != 0 else { continue }
      return Entry(name: name, isDirectory: record.load(fromByteOffset: 18, as: UInt8.self) == UInt8(DT_DIR))
    }
    return nil
  }
}

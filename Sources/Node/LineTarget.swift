import Glibc
import NodeSettings
import Supervisor
import Synchronization
import Terminal

/// An open file of lines, or standard output. It blocks, and one thread at a time may write.
final class LineTarget: Sendable {
  enum Place {
    /// - `rotation`: the size that the file stays within, and the paths of its older parts, newest first.
    case file(String, mode: mode_t, rotation: (bytes: Int, paths: [String])? = nil)
    case standardOutput

    var path: String { if case .file(let path, _, _) = self { path } else { LogConfiguration.standardOutput } }
  }

  private let place: Place
  private let descriptor: Int32
  /// The rest of the line in which the disk became full, and the size of the file at which it continues.
  private let unfinished = Mutex<(bytes: [UInt8], offset: Int)?>(nil)

  init(_ place: Place) throws(FileBytes.Failure) {
    self.place = place
    guard case .file(let path, let mode, _) = place else {
      descriptor = STDOUT_FILENO
      return
    }
    // Without O_NONBLOCK, opening a device might block forever.
    let flags = O_RDWR | O_APPEND | O_CLOEXEC | O_NONBLOCK | O_NOCTTY
    Self.createIfMissing(path, mode: mode)
    // For a file system without hard links.
    let created = open(path, flags | O_CREAT | O_EXCL, mode)
    if created >= 0 { fchmod(created, mode) }
    let opened = created >= 0 || errno != EEXIST ? created : open(path, flags | O_CREAT, mode)
    guard opened >= 0 else { throw FileBytes.Failure(path: path, code: errno) }
    descriptor = opened
    guard status.st_mode & S_IFMT == S_IFREG else {
      throw FileBytes.Failure(path: path, reason: "is not a regular file", code: EINVAL)
    }
    unfinished.withLock { $0 = ([], -1) }
  }

  /// Gives a new file its name only once it has its mode. The node's umask would keep a log shipper out, which opens a
  /// file when it appears, and does not try again.
  private static func createIfMissing(_ path: String, mode: mode_t) {
    if access(path, F_OK) == 0 { return }
    let name = path.utf8.lastIndex(of: UInt8(ascii: "/")).map(path.utf8.index(after:)) ?? path.startIndex
    // Hidden, so that a shipper's wildcard does not match it.
    let draft = "\(path[..<name]).\(path[name...]).new"
    unlink(draft)
    let descriptor = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
    guard descriptor >= 0 else { return }
    if fchmod(descriptor, mode) == 0 { _ = link(draft, path) }
    close(descriptor)
    unlink(draft)
  }

  deinit { if case .file = place { close(descriptor) } }

  private var status: stat {
    var status = stat()
    fstat(descriptor, &status)
    return status
  }

  func isSameFile(as other: LineTarget) -> Bool {
    let (own, theirs) = (status, other.status)
    return own.st_dev == theirs.st_dev && own.st_ino == theirs.st_ino
  }

  /// A file shows by itself whether that is needed.
  func endForeignLine() { if case .standardOutput = place { unfinished.withLock { $0 = ([0x0A], status.st_size) } } }

  /// Writes some whole lines, and removes them from `lines`.
  /// - Returns: the file in which to continue, if this one was rotated.
  func write(_ lines: inout ArraySlice<UInt8>) throws(FileBytes.Failure) -> LineTarget? {
    try finishLine()
    // A pipe keeps this much together, even if standard error shares it.
    var room = Int(PIPE_BUF)
    if case .file(let path, _, let rotation) = place {
      let size = status.st_size
      room = rotation.map { max(0, $0.bytes - size) } ?? lines.count
      if let rotation, size > 0, !lines.prefix(room).contains(0x0A) { return try rotate(path, to: rotation.paths) }
    }
    let end = lines.prefix(room).lastIndex(of: 0x0A) ?? lines.firstIndex(of: 0x0A) ?? lines.endIndex - 1
    let (count, code) = put(lines[...end])
    let endsMidLine = count > 0 && lines[lines.startIndex + count - 1] != 0x0A
    lines.removeFirst(count)
    if endsMidLine, let rest = lines.popLogLine() { unfinished.withLock { $0 = (Array(rest), status.st_size) } }
    if code != 0 { throw FileBytes.Failure(path: place.path, code: code) }
    return nil
  }

  /// Completes the last line, or at least ends one that a crash or another program has cut.
  private func finishLine() throws(FileBytes.Failure) {
    guard var (rest, offset) = unfinished.withLock({ $0 }) else { return }
    if case let size = status.st_size, size != offset {
      var last: UInt8 = 0x0A
      if size > 0 { _ = pread(descriptor, &last, 1, size - 1) }
      (rest, offset) = (last == 0x0A ? [] : [0x0A], size)
    }
    let (count, code) = put(rest[...])
    unfinished.withLock { $0 = code == 0 ? nil : (Array(rest[count...]), status.st_size) }
    if code != 0 { throw FileBytes.Failure(path: place.path, code: code) }
  }

  private func put(_ bytes: ArraySlice<UInt8>) -> (count: Int, code: Int32) {
    writeLogLines(bytes, to: descriptor, waits: true)
  }

  private func rotate(_ path: String, to older: [String]) throws(FileBytes.Failure) -> LineTarget {
    var named = stat()
    // After an earlier failure, or logrotate, the path no longer names this file.
    if stat(path, &named) == 0, named.st_ino == status.st_ino {
      for (from, to) in zip([path] + older, older).reversed() where rename(from, to) != 0 && errno != ENOENT {
        throw FileBytes.Failure(path: from, code: errno)
      }
    }
    return try LineTarget(place)
  }
}

import Glibc

/// An exclusive lock on a data directory: flock(2) on a file in it, which the kernel releases however the process ends.
public struct FileLock: Sendable {
  /// Why the lock could not be acquired.
  public enum Failure: Error, Sendable {
    /// Another process holds the lock; `by` is the file's content, which names its PID.
    case inUse(by: String)
    case cannotOpen(String)
  }

  private let descriptor: Int32

  /// Acquires the lock without blocking and writes this process's PID to the file, creating it if needed.
  /// - Throws: `inUse` while another process holds it.
  public init(path: String) throws(Failure) {
    descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .cannotOpen("\(path): \(String(cString: strerror(errno)))") }
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      var text = [UInt8](repeating: 0, count: 64)
      let count = max(0, read(descriptor, &text, text.count))
      close(descriptor)
      throw .inUse(by: String(decoding: text[..<count], as: UTF8.self))
    }
    let holder = Array("pid \(getpid())".utf8)
    // Overwrite first: emptying the file would make the file system free its block and allocate another.
    write(descriptor, holder, holder.count)
    ftruncate(descriptor, off_t(holder.count))
  }

  /// Releases the lock.
  ///
  /// Closing the descriptor would not be enough: a child process holds a copy of it between fork(2) and execve(2), and
  /// the lock would last until that copy is closed too.
  public func release() {
    flock(descriptor, LOCK_UN)
    close(descriptor)
  }
}

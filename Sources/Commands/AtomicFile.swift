import Configuration
import EventLoop
import Glibc

/// Writes files atomically: a file appears under its name only once it is complete on disk (fsync).
enum AtomicFile {
  /// Writes `bytes` to a temporary file, then moves it to `path`.
  /// - Parameters:
  ///   - mode: the new file's permissions, regardless of umask(2).
  ///   - replaces: if false, an existing file is kept and the call fails with `EEXIST`.
  static func write(_ bytes: [UInt8], to path: String, mode: mode_t, replaces: Bool) throws(FileBytes.Failure) {
    let temporaryPath = "\(path).new"
    unlink(temporaryPath)
    let descriptor = open(temporaryPath, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw FileBytes.Failure(path: path, code: errno) }
    let writeError = write(bytes, to: descriptor, mode: mode)
    let isWritten = writeError == 0
    close(descriptor)
    // link(2) fails where rename(2) would replace.
    let isInPlace = isWritten && (replaces ? rename(temporaryPath, path) : link(temporaryPath, path)) == 0
    let code = isWritten ? errno : writeError
    if !isInPlace || !replaces { unlink(temporaryPath) }
    guard isInPlace else { throw FileBytes.Failure(path: path, code: code) }
    syncDirectory(of: path)
  }

  /// - Returns: an errno(3), or 0.
  private static func write(_ bytes: [UInt8], to descriptor: Int32, mode: mode_t) -> Int32 {
    // A libuv error code is a negated errno.
    do throws(UVError) { try WholeWrite.write(bytes, to: descriptor, "write") } catch { return -error.code }
    return fchmod(descriptor, mode) == 0 && fsync(descriptor) == 0 ? 0 : errno
  }

  private static func syncDirectory(of path: String) {
    let directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    fsync(descriptor)
    close(descriptor)
  }
}

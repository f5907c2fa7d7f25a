import Glibc

/// Writes whole files so that a crash or a power loss leaves either the old contents or the new.
public enum DurableFile {
  /// Writes `path`.new, moves it to `path`, and syncs both the file and its directory. Blocking.
  /// - Parameters:
  ///   - mode: the file's permissions, regardless of umask(2).
  ///   - replaces: if false, an existing file is kept and the call fails with `EEXIST`.
  /// - Throws: the error of the failed system call. No temporary file is left.
  public static func write(
    _ bytes: [UInt8], to path: String, mode: mode_t = 0o600, replaces: Bool = true
  ) throws(UVError) {
    let draft = "\(path).new"
    unlink(draft)
    let descriptor = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open \(draft)") }
    defer {
      close(descriptor)
      unlink(draft)
    }
    try WholeWrite.write(bytes, to: descriptor, "write \(draft)")
    // link(2) fails where rename(2) would replace.
    guard fchmod(descriptor, mode) == 0, fsync(descriptor) == 0,
      (replaces ? rename(draft, path) : link(draft, path)) == 0
    else { throw UVError(errno: errno, operation: "write \(path)") }
    try syncDirectory(of: path)
  }

  /// Makes the directory entry of `path` durable. Blocking.
  package static func syncDirectory(of path: String) throws(UVError) {
    let directory = open(path.lastIndex(of: "/").map { String(path[...$0]) } ?? ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard directory >= 0 else { throw UVError(errno: errno, operation: "open the directory of \(path)") }
    defer { close(directory) }
    // Some file systems cannot sync a directory, and say so with EINVAL.
    guard fsync(directory) == 0 || errno == EINVAL else {
      throw UVError(errno: errno, operation: "fsync the directory of \(path)")
    }
  }
}

import Glibc
import NodeSettings
import Terminal

/// A key file for `cluster.keys`: one key per line, in hexadecimal.
enum ClusterKeyFile {
  /// Appends a key, creating the file if needed, and syncs it to disk. An existing file keeps its owner and mode,
  /// because the node may run as a different user than this command.
  /// - Returns: how many keys the file has now.
  static func add(_ key: ClusterKey, to path: String) throws(CommandFailure) -> Int {
    let existing: FileBytes
    do throws(FileBytes.Failure) { existing = try FileBytes.read(path, limit: 1 << 20) } catch {
      guard error.code == ENOENT else { throw .usage("\(path): \(error.reason)") }
      try write("\(key.revealHexadecimal())\n", to: path, flags: O_CREAT | O_EXCL, previousSize: 0)
      return 1
    }
    guard let text = String(validating: existing.bytes, as: UTF8.self), !existing.bytes.contains(0) else {
      throw .usage("\(path): cannot append a key; save the file as UTF-8 first")
    }
    let count: Int
    do throws(ClusterKeys.InvalidKeys) {
      count = try ClusterKeys.parse(text).count
    } catch {
      throw .usage("\(path): not a key file: \(error.reasons.joined(separator: "; "))")
    }
    let separator = existing.bytes.isEmpty || existing.bytes.last == UInt8(ascii: "\n") ? "" : "\n"
    try write("\(separator)\(key.revealHexadecimal())\n", to: path, flags: O_APPEND, previousSize: existing.bytes.count)
    if existing.isReadableByOthers {
      StandardStreams.error("warning: \(path) is readable by other users; \(existing.remedy(at: path))\n")
    }
    return count + 1
  }

  /// Appends with a single write(2), so that a concurrent reader sees the whole line or none of it. Rolls back a
  /// partial write.
  /// - Parameter previousSize: the file's size before the write.
  private static func write(_ text: String, to path: String, flags: Int32, previousSize: Int) throws(CommandFailure) {
    let descriptor = open(path, O_WRONLY | O_CLOEXEC | flags, 0o600)
    guard descriptor >= 0 else { throw .failed("\(path): \(errorText(errno))") }
    defer { close(descriptor) }
    let bytes = Array(text.utf8)
    let count = Glibc.write(descriptor, bytes, bytes.count)
    guard count == bytes.count, fsync(descriptor) == 0 else {
      let reason = count >= 0 && count < bytes.count ? "the disk is full" : errorText(errno)
      ftruncate(descriptor, previousSize)
      if flags & O_EXCL != 0 { unlink(path) }
      throw .failed("\(path): \(reason)")
    }
  }
}

import CLibUV
import Glibc

/// A file in memory without a path (memfd_create(2)), for handing bytes to a child process and getting some back.
///
///     let file = try MemoryFile(bytes)
///     defer { file.close() }
///     // … start a child with `file.descriptor` among its `inherited` descriptors, and wait for its end …
///     let answer = file.read(at: 96, count: 40)
public struct MemoryFile: Sendable {
  /// The close-on-exec descriptor; pass it to a child through `ChildProcess.Options.inherited`.
  public let descriptor: Int32

  /// Creates a file that contains `bytes`.
  /// - Throws: the error of memfd_create(2) or write(2), such as too many open files or no memory.
  public init(_ bytes: [UInt8]) throws(UVError) {
    // The name is only a label in /proc/PID/fd. It comes from the main use, passing a `LaunchOrder` to the launcher.
    descriptor = hero_memory_file("order")
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "make a memory file") }
    do throws(UVError) { try overwrite(with: bytes) } catch {
      close()
      throw error
    }
  }

  package init(adopting descriptor: Int32) { self.descriptor = descriptor }

  /// Writes `bytes` over the start of the file, which grows if necessary and never shrinks.
  /// - Throws: the error of write(2), such as no memory. Some of the bytes may have been written.
  public func overwrite(with bytes: [UInt8]) throws(UVError) {
    lseek(descriptor, 0, SEEK_SET)
    try WholeWrite.write(bytes, to: descriptor, "write a memory file")
  }

  /// Reads up to `count` bytes at `offset`. Returns fewer at the end of the file, and none on an error.
  public func read(at offset: Int, count: Int) -> [UInt8] {
    [UInt8](unsafeUninitializedCapacity: count) { buffer, size in
      size = max(0, pread(descriptor, buffer.baseAddress, count, off_t(offset)))
    }
  }

  /// Closes the descriptor. Call it exactly once across all copies of the value.
  public func close() { Glibc.close(descriptor) }
}

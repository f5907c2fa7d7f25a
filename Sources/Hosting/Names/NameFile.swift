import EventLoop
import Glibc

/// A `NameList` of one peer on disk: hashes of eight bytes each, little-endian, in no order. All calls block.
///
/// While the peer replaces the list, additions go to a second file, which then takes the place of the first.
struct NameFile: Sendable {
  let directory: String
  let name: String

  private var path: String { "\(directory)/\(name)" }
  private var nextPath: String { "\(path).next" }

  /// Returns once the hashes are durable.
  /// - Parameter beginsNext: whether to begin the second file, unless it exists.
  func append(_ hashes: [UInt64], beginsNext: Bool = false) throws(UVError) {
    guard mkdir(directory, 0o700) == 0 || errno == EEXIST else {
      throw UVError(errno: errno, operation: "mkdir \(directory)")
    }
    let target = beginsNext || access(nextPath, F_OK) == 0 ? nextPath : path
    let descriptor = open(target, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: "open \(target)") }
    defer { close(descriptor) }
    // An interrupted write may have left a part of a hash.
    let end = lseek(descriptor, 0, SEEK_END) / 8 * 8
    lseek(descriptor, end, SEEK_SET)
    try WholeWrite.write(hashes.map(\.littleEndian).withUnsafeBytes { Array($0) }, to: descriptor, "write \(target)")
    guard fdatasync(descriptor) == 0 else { throw UVError(errno: errno, operation: "write \(target)") }
    if end == 0 { try DurableFile.syncDirectory(of: target) }
  }

  /// Puts the second file in the place of the first.
  func replace() throws(UVError) {
    guard rename(nextPath, path) == 0 else { throw UVError(errno: errno, operation: "rename \(nextPath)") }
  }

  /// Returns the hashes of both files, in order.
  func read() throws(UVError) -> [UInt64] { try (Self.hashes(in: path) + Self.hashes(in: nextPath)).sorted() }

  private static func hashes(in path: String) throws(UVError) -> [UInt64] {
    guard let file = fopen(path, "re") else {
      if errno == ENOENT { return [] }
      throw UVError(errno: errno, operation: "open \(path)")
    }
    defer { fclose(file) }
    var (hashes, buffer) = ([UInt64](), [UInt64](repeating: 0, count: 8192))
    while case let count = fread(&buffer, 8, 8192, file), count > 0 {
      hashes += buffer[..<Int(count)].lazy.map { UInt64(littleEndian: $0) }
    }
    guard ferror(file) == 0 else { throw UVError(errno: errno, operation: "read \(path)") }
    return hashes
  }
}

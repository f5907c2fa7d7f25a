import CDirectories
import EventLoop
import Glibc
import Gossip
import TLS

/// The file `records` in the data directory: a snapshot of the records, followed by the changes since.
///
///     header line   end:u64 ~end:u64   blocks, each: length:u32 records SHA-256
///
/// A later record replaces an earlier one of its subject. A block is committed by moving `end` past it once it is on
/// the disk, which relies on a sector being written whole. Bytes after `end` are left from a crash and are ignored.
///
/// Any damage before `end` is an error: the records include the API keys, and a node that lost those could serve its
/// API to everyone.
package struct RecordFile: Sendable {
  /// What a writer knows of the file.
  package struct Extent: Sendable {
    fileprivate let snapshotEnd: Int
    fileprivate let end: Int

    /// Whether the changes outweigh the snapshot, so that a new one costs no more than they did.
    var needsSnapshot: Bool { end > 2 * snapshotEnd }
  }

  private static let head = Array("hero-supervisor records \(ClusterVersions.records)\n".utf8)
  private static let headerBytes = header(end: 0).count
  private static let spareBytes = 64 << 10

  let path: String
  var damaged: RecordsUnreadable { RecordsUnreadable(path: path, reason: "it is damaged, or not a records file") }

  package init(path: String) { self.path = path }

  /// The file's modification time, in milliseconds since 1970; 0 if it does not exist.
  var date: UInt64 {
    var status = stat()
    guard stat(path, &status) == 0 else { return 0 }
    return UInt64(clamping: status.st_mtim.tv_sec) * 1000
  }

  /// Reads the records, also while a node writes them. A missing file counts as empty.
  package func read() throws(RecordsUnreadable) -> [Record] {
    while let bytes = try contents() {
      do throws(RecordsUnreadable) {
        return try bytes.starts(with: Self.head) ? decode(bytes) : decodeFormat1(bytes)
      } catch {
        if try contents() == bytes { throw error }
      }
    }
    return []
  }

  /// Replaces the file with a snapshot, atomically and durably. Blocking.
  @discardableResult
  package func write(_ records: [Record]) throws(UVError) -> Extent {
    let block = Self.block(records)
    let end = Self.headerBytes + block.count
    let bytes = Self.header(end: end) + block
    // Room for the changes, and for the next snapshot beside them.
    defer { reserve(4 * end + Self.spareBytes) }
    do throws(UVError) { try DurableFile.write(bytes, to: path) } catch {
      guard releaseReserve() else { throw error }
      try DurableFile.write(bytes, to: path)
    }
    removeFormat1Files()
    return Extent(snapshotEnd: end, end: end)
  }

  /// Adds changes atomically and durably. Blocking. It fails if the file is not as the last write left it.
  func append(_ records: [Record], after extent: Extent) throws(UVError) -> Extent {
    let operation = "write \(path)"
    let descriptor = open(path, O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw UVError(errno: errno, operation: operation) }
    defer { close(descriptor) }
    guard lseek(descriptor, 0, SEEK_END) == extent.end else { throw UVError(errno: EINVAL, operation: operation) }
    let block = Self.block(records)
    let end = extent.end + block.count
    for (offset, bytes) in [(extent.end, block), (0, Self.header(end: end))] {
      guard lseek(descriptor, offset, SEEK_SET) == offset else { throw UVError(errno: errno, operation: operation) }
      try WholeWrite.write(bytes, to: descriptor, operation)
      guard fdatasync(descriptor) == 0 else { throw UVError(errno: errno, operation: operation) }
    }
    return Extent(snapshotEnd: extent.snapshotEnd, end: end)
  }

  /// Allocates blocks beyond the file's end, as far as there are any. On a full disk, a node must still note which alerts
  /// it has sent and which keys are revoked.
  private func reserve(_ bytes: Int) {
    let descriptor = open(path, O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    for part in (1...16).reversed() where hero_allocate_blocks(descriptor, bytes * part / 16) == 0 { return }
  }

  /// Whether a snapshot would need the reserve, which another program could then take, while changes still fit. Blocking.
  func shouldDelaySnapshot(after extent: Extent) -> Bool {
    var volume = statvfs()
    guard extent.end < 2 * extent.snapshotEnd + Self.spareBytes / 2, statvfs(path, &volume) == 0 else { return false }
    return Int(clamping: volume.f_bavail &* volume.f_frsize) < 4 * extent.end + Self.spareBytes
  }

  private func releaseReserve() -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && truncate(path, status.st_size) == 0
  }

  private static func header(end: Int) -> [UInt8] { head + end.wireBytes + (~end).wireBytes }

  private static func block(_ records: [Record]) -> [UInt8] {
    let bytes = Record.encoded(records)
    return WireBytes(bytes).wireBytes + SHA256.digest(bytes)
  }

  private func decode(_ bytes: [UInt8]) throws(RecordsUnreadable) -> [Record] {
    var reader = WireReader(bytes, from: Self.head.count)
    guard let end = try? reader.value(Int.self), bytes.starts(with: Self.header(end: end)), end > Self.headerBytes,
      end <= bytes.count
    else { throw damaged }
    reader = WireReader(Array(bytes[..<end]), from: Self.headerBytes)
    var latest: [Record.Subject: Record] = [:]
    while reader.remaining > 0 {
      guard let block = try? reader.value(WireBytes.self).bytes, let digest = try? reader.raw(SHA256.digestBytes),
        digest.elementsEqual(SHA256.digest(block)), let records = try? Record.decode(block)
      else { throw damaged }
      for record in records { latest[record.subject] = record }
    }
    return latest.values.sorted { $0.subject < $1.subject }
  }

  func contents() throws(RecordsUnreadable) -> [UInt8]? {
    func failure(_ code: Int32) -> RecordsUnreadable {
      RecordsUnreadable(path: path, reason: UVError(errno: code, operation: "read").message)
    }
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    if descriptor < 0, errno == ENOENT { return nil }
    guard descriptor >= 0 else { throw failure(errno) }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 1 << 16)
    while true {
      let count = Glibc.read(descriptor, &buffer, buffer.count)
      guard count >= 0 else { throw failure(errno) }
      if count == 0 { return bytes }
      bytes += buffer[..<count]
    }
  }
}

/// The records of a node cannot be read, so the node does not know which API keys exist.
public struct RecordsUnreadable: Error, Hashable, Sendable {
  /// The path of the records file.
  public let path: String
  /// The I/O error or the damage found, for the operator.
  public let reason: String
}

/// A change to the records could not be persisted.
public struct RecordsUnwritable: Error, Hashable, Sendable {
  /// What went wrong, for the operator: an I/O error, too many records, or an existing record that takes precedence.
  public let reason: String
  /// Set if a majority was missing. `isInEffect` tells whether the reachable nodes have the change all the same.
  package var minority: Minority?

  package struct Minority: Hashable, Sendable {
    package let missing: [MemberName]
    package let isInEffect: Bool
  }
}

extension RecordsUnwritable {
  init(_ shortfall: NoMajority, isInEffect: Bool) {
    let names = shortfall.missing.map(\.rawValue).joined(separator: ", ")
    self.init(
      reason: "this node has no majority without \(names)"
        + (isInEffect ? "; it is in effect on the reachable nodes" : ""),
      minority: Minority(missing: shortfall.missing, isInEffect: isInEffect))
  }
}

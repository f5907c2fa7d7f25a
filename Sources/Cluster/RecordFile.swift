import EventLoop
import Glibc
import Gossip
import TLS

/// The file `records` in the data directory: a header line, the records in wire format, and a SHA-256 of both.
///
/// A damaged file is an error and never treated as empty: the records include the API keys, and a node that lost those
/// could serve its API to everyone.
///
/// Each large record has a file of the same format in `records.d`, so that other changes do not rewrite it. The main
/// file then has another header and lists their names, and replacing it commits a change.
package struct RecordFile: Sendable {
  private static let head = Array("hero-supervisor records \(ClusterVersions.records)\n".utf8)
  private static let headWithList = Array("hero-supervisor records \(ClusterVersions.records) with records.d\n".utf8)

  let path: String
  private var directory: String { "\(path).d" }

  package init(path: String) { self.path = path }

  /// The file's modification time, in milliseconds since 1970; 0 if it does not exist.
  var date: UInt64 {
    var status = stat()
    guard stat(path, &status) == 0 else { return 0 }
    return UInt64(clamping: status.st_mtim.tv_sec) * 1000
  }

  /// Reads the records, also while a node writes them. A missing file counts as empty.
  package func read() throws(RecordsUnreadable) -> [Record] {
    reading: while let bytes = try contents() {
      var (records, largeIDs) = try decode(bytes)
      for id in largeIDs {
        let file = RecordFile(path: "\(directory)/\(id)")
        guard let large = try file.contents() else {
          if try contents() != bytes { continue reading }
          throw RecordsUnreadable(path: path, reason: "its part \(file.path) is missing")
        }
        guard let part = try? file.decode(large) else {
          throw RecordsUnreadable(path: path, reason: "its part \(file.path) is damaged")
        }
        records += part.records
      }
      return records
    }
    return []
  }

  /// Replaces the file atomically and durably. Blocking.
  package func write(_ records: [Record]) throws(UVError) {
    let (largeIDs, present) = (records.compactMap(\.largeID), largeFiles())
    // Parts without a main file are left from deleted records, which may have been damaged.
    let reusable = access(path, F_OK) == 0 ? present : []
    if !largeIDs.isEmpty, mkdir(directory, 0o700) != 0, errno != EEXIST {
      throw UVError(errno: errno, operation: "create \(directory)")
    }
    for record in records {
      guard let id = record.largeID, !reusable.contains(id) else { continue }
      try Self.write(Self.head + Record.encoded([record]), to: "\(directory)/\(id)")
    }
    let head = largeIDs.isEmpty ? Self.head : Self.headWithList + largeIDs.wireBytes
    try Self.write(head + Record.encoded(records.filter { $0.largeID == nil }), to: path)
    for name in present.subtracting(largeIDs) { unlink("\(directory)/\(name)") }
  }

  private static func write(_ bytes: [UInt8], to path: String) throws(UVError) {
    try DurableFile.write(bytes + SHA256.digest(bytes), to: path)
  }

  private func decode(_ bytes: [UInt8]) throws(RecordsUnreadable) -> (records: [Record], largeIDs: [String]) {
    let damaged = RecordsUnreadable(path: path, reason: "it is damaged, or not a records file")
    let content = Array(bytes.dropLast(SHA256.digestBytes))
    guard let head = [Self.head, Self.headWithList].first(where: { content.starts(with: $0) }),
      SHA256.digest(content) == Array(bytes.suffix(SHA256.digestBytes))
    else { throw damaged }
    var reader = WireReader(content, from: head.count)
    guard let largeIDs = head == Self.head ? [] : try? reader.value([String].self) else { throw damaged }
    do throws(MalformedPacket) {
      return (try Record.decode(Array(content.suffix(reader.remaining))), largeIDs)
    } catch {
      throw RecordsUnreadable(path: path, reason: error.reason)
    }
  }

  private func largeFiles() -> Set<String> {
    guard let listing = opendir(directory) else { return [] }
    defer { closedir(listing) }
    var names: Set<String> = []
    while let entry = readdir(listing) {
      names.insert(
        withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) })
    }
    return names.subtracting([".", ".."])
  }

  private func contents() throws(RecordsUnreadable) -> [UInt8]? {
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
}

import Glibc
import Gossip
import TLS

// The format up to 0.2.0, which the first write replaces: a header line, the records, and a SHA-256 of both. Each large
// record has a file of the same format in `records.d`; the main file then has another header and lists their names.

extension RecordFile {
  private static let plainHead = Array("hero-supervisor records 1\n".utf8)
  private static let headWithList = Array("hero-supervisor records 1 with records.d\n".utf8)

  private var directory: String { "\(path).d" }

  func decodeFormat1(_ bytes: [UInt8]) throws(RecordsUnreadable) -> [Record] {
    guard let main = Self.parse(bytes) else { throw damaged }
    var records = main.records
    for name in main.parts {
      let file = RecordFile(path: "\(directory)/\(name)")
      let contents = try file.contents()
      guard let part = contents.flatMap(Self.parse) else {
        throw RecordsUnreadable(
          path: path, reason: "its part \(file.path) is \(contents == nil ? "missing" : "damaged")")
      }
      records += part.records
    }
    return records
  }

  /// Call it only once a snapshot is on the disk. The parts, and the copy `records.v1` that releases 0.4.0 to 0.6.0 made
  /// when they converted the file, would keep deleted secrets.
  func removeFormat1Files() {
    unlink("\(path).v1")
    guard let listing = opendir(directory) else { return }
    defer { closedir(listing) }
    while let entry = readdir(listing) {
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      unlink("\(directory)/\(name)")
    }
    rmdir(directory)
  }

  private static func parse(_ bytes: [UInt8]) -> (records: [Record], parts: [String])? {
    let content = Array(bytes.dropLast(SHA256.digestBytes))
    guard let head = [plainHead, headWithList].first(where: { content.starts(with: $0) }),
      SHA256.digest(content) == Array(bytes.suffix(SHA256.digestBytes))
    else { return nil }
    var reader = WireReader(content, from: head.count)
    guard let parts = head == plainHead ? [] : try? reader.value([String].self),
      let records = try? Record.decode(Array(content.suffix(reader.remaining)))
    else { return nil }
    return (records, parts)
  }
}

import ExactText
import JSON
import TLS

/// Why files cannot be read, written or sent. The description is a sentence for a terminal.
public struct FileError: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String
  /// The `errno` of the system call that failed, if one did.
  package var code: Int32?

  package init(_ description: String) { self.description = description }
}

/// The unit in which files are stored and sent.
package enum Chunk {
  /// The size of all but a file's last chunk, and the most that one call carries. In base64 it stays below 1 MB, a
  /// common request limit of proxies.
  package static let bytes = 524_288
  /// The most chunks in one call.
  package static let maximumCount = 1000

  package static func name(of data: [UInt8]) -> String { SHA256.digest(data).hexadecimal }

  /// Whether `text` is a SHA-256 in lowercase hexadecimal, which names chunks and file sets.
  package static func isName(_ text: String) -> Bool {
    text.utf8.count == 64 && text.allBytesSatisfy { $0 >= 0x30 && $0 <= 0x39 || $0 >= 0x61 && $0 <= 0x66 }
  }
}

/// The place of a chunk in a list of files.
package struct ChunkPlace: Sendable {
  package let name: String
  package let size: Int
  let file, offset: Int
}

extension [ChunkPlace] {
  /// Consecutive groups that each fit into one call.
  package var batches: [[ChunkPlace]] {
    var (batches, room): ([[ChunkPlace]], Int) = ([], 0)
    for place in self {
      if place.size > room || batches.last?.count == Chunk.maximumCount {
        batches.append([])
        room = Chunk.bytes
      }
      batches[batches.count - 1].append(place)
      room -= place.size
    }
    return batches
  }

  /// The first place of each of these chunks.
  package func once(_ names: some Sequence<String>) -> [ChunkPlace] {
    var wanted = Set(names)
    return filter { wanted.remove($0.name) != nil }
  }
}

/// A file or an empty directory.
package struct FileEntry: Hashable, Sendable {
  package enum Kind: Sendable { case file, executable, directory }

  package var path: String
  package let kind: Kind
  package let size: Int
  package var chunks: [String]

  package init(path: String, kind: Kind = .file, size: Int = 0, chunks: [String] = []) {
    (self.path, self.kind, self.size, self.chunks) = (path, kind, size, chunks)
  }

  package init(json: JSON) throws(FileError) {
    guard let path = json["path"]?.stringValue else { throw FileError("each file needs a path") }
    try RelativePath.check(path)
    let members = json.objectValue?.members ?? []
    for (name, value) in members {
      // Comparing strings takes quadratic time in a long run of combining marks.
      let key = name.shortened(toBytes: 64)
      if ["path", "size", "chunks"].contains(key) { continue }
      guard key == "directory" || key == "executable", value.boolValue != nil else {
        throw FileError("\"\(path)\" has an unknown or invalid field \"\(key)\"")
      }
    }
    let kind: Kind =
      json["directory"] == .bool(true) ? .directory : json["executable"] == .bool(true) ? .executable : .file
    guard let size = (json["size"] ?? .int(0)).intValue, size >= 0, size <= (kind == .directory ? 0 : 1 << 40),
      let chunks = (json["chunks"] ?? .array([])).strings, chunks.count == (Int(size) + Chunk.bytes - 1) / Chunk.bytes
    else { throw FileError("\"\(path)\" needs a size, and one chunk for every \(Chunk.bytes) bytes") }
    self.init(path: path, kind: kind, size: Int(size), chunks: chunks)
  }

  package var json: JSON {
    var object: JSONObject = ["path": .string(path), "size": .int(Int64(size)), "chunks": JSON(strings: chunks)]
    if kind != .file { object[kind == .directory ? "directory" : "executable"] = .bool(true) }
    return .object(object)
  }
}

extension [FileEntry] {
  /// Parses and validates a list of files.
  package init(json: JSON?) throws(FileError) {
    guard let elements = json?.arrayValue else { throw FileError("expected an array of files") }
    self = try elements.map { element throws(FileError) in try FileEntry(json: element) }
    try checkDistinct()
  }

  package var json: JSON { .array(map(\.json)) }
  package var totalBytes: Int { reduce(0) { $0 + $1.size } }

  package var places: [ChunkPlace] {
    enumerated().flatMap { index, file in
      file.chunks.enumerated().map { number, name in
        let offset = number * Chunk.bytes
        return ChunkPlace(name: name, size: Swift.min(Chunk.bytes, file.size - offset), file: index, offset: offset)
      }
    }
  }

  /// Throws unless all entries can exist together.
  package func checkDistinct() throws(FileError) {
    // With "/" sorted first, whatever is inside a path directly follows it.
    let keyed = map { (key: $0.path.utf8.map { $0 == 0x2F ? 0 : $0 }, entry: $0) }
    let sorted = keyed.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.entry)
    for (first, next) in zip(sorted, sorted.dropFirst()) where RelativePath.contains(first.path, next.path) {
      if first.kind == .directory, next.kind == .directory || !first.path.isExactly(next.path) { continue }
      throw FileError("two files would have the path \"\(first.path)\"")
    }
  }
}

/// Bounds a job's inputs and, separately, its artifacts.
package struct FileLimits: Hashable, Sendable {
  package var bytes = 256 << 20
  package var count = 10_000

  package init() {}

  package func check(bytes: Int, count: Int) throws(FileError) {
    if count > self.count { throw FileError("the files exceed the limit of \(self.count) files (jobs.max_files)") }
    if bytes > self.bytes { throw FileError("the files exceed the limit of \(self.bytes) bytes (jobs.max_file_bytes)") }
  }
}

extension JSON {
  package init(strings: [String]) { self = .array(strings.map { .string($0) }) }

  /// The elements of an array that has only strings.
  package var strings: [String]? {
    let texts = arrayValue?.compactMap(\.stringValue)
    return texts?.count == arrayValue?.count ? texts : nil
  }
}

import Cluster
import ExactText
import JSONRPC
import JobFiles
import Supervisor
import TLS

/// A line of an export with file contents. A set follows its chunks, and precedes the jobs that use it.
enum ExportedFiles: Sendable {
  case chunks([[UInt8]], of: RunnerName)
  case set(FileSet)

  var json: JSON {
    switch self {
    case .chunks(let chunks, let runner):
      return ["runner": .string(runner.rawValue), "chunks": JSON(strings: chunks.map { Base64.encode($0) })]
    case .set(let set):
      return ["runner": .string(set.runner.rawValue), "set": .object(set.tree.fields)]
    }
  }

  init(_ fields: ExportFields) throws(ExportLineError) {
    let runner: RunnerName = try fields.name("runner")
    if let texts = fields.object["chunks"]?.strings {
      self = .chunks(
        try texts.map { text throws(ExportLineError) in try fields.require("chunks", Base64.decode(text)) }, of: runner)
      return
    }
    // Stored exports also have a set as a bare list of files.
    guard let set = fields.object["set"], let tree = try? FileTree(json: set.arrayValue == nil ? set : ["files": set]),
      tree.files.flatMap(\.chunks).allSatisfy(Chunk.isName)
    else { throw fields.invalid("set") }
    self = .set(FileSet(tree, of: runner))
  }

  func write(to store: any FileStore) async throws(JobStoreError) {
    switch self {
    case .chunks(let chunks, let runner): try await store.put(chunks, for: runner)
    case .set(let set):
      guard try await store.commit(set).isEmpty else {
        throw .unavailable("files of runner \(set.runner) lack their contents")
      }
    }
  }
}

extension ExportedFiles: WireValue {
  func encode(into writer: inout WireWriter) {
    switch self {
    case .set(let set): writer.add(Optional(set))
    case .chunks(let chunks, let runner):
      writer.add(FileSet?.none)
      writer.add(chunks.map { WireBytes($0) })
      writer.add(runner)
    }
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    if let set = try reader.value(FileSet?.self) {
      self = .set(set)
    } else {
      self = .chunks(try reader.value([WireBytes].self).map(\.bytes), of: try reader.value())
    }
  }
}

/// Reads the files that the jobs and releases of a snapshot use.
final class FileExport {
  /// Bounds the memory for recognizing chunks. One that is forgotten is merely written again.
  private static let maximumRemembered = 50_000

  private var cursor = ""
  private var current: FileSet?
  private var batches: ArraySlice<[ChunkPlace]> = []
  private var written: Set<String> = []

  /// Returns `nil` at the end.
  func next(from store: any FileStore, code: [String]) async throws(JobStoreError) -> ExportedFiles? {
    if current == nil, let set = try await store.usedFileSet(after: cursor, code: code) {
      if written.count > Self.maximumRemembered { written = [] }
      let runner = set.runner.wireBytes.hexadecimal
      batches = set.files.places.filter { written.insert($0.name + runner).inserted }.batches[...]
      (current, cursor) = (set, set.id)
    }
    guard let set = current else { return nil }
    guard let batch = batches.popFirst() else {
      current = nil
      return .set(set)
    }
    guard let chunks = try await store.chunks(batch.map(\.name), ofSet: set.id) else {
      throw .unavailable("files of runner \(set.runner) lack their contents")
    }
    return .chunks(chunks, of: set.runner)
  }
}

import EventLoop

/// Reads all chunks of some files.
package typealias ChunkOffer = @Sendable () async throws -> [[UInt8]]

/// Where files are uploaded to. All calls may be repeated.
package protocol UploadTarget: Sendable {
  /// Stores a list of files, unless some of their chunks are missing.
  func commit(_ tree: FileTree) async throws -> FileCommit
  /// Like `commit`, for files that are small enough to be stored in the same step, if the target can do that.
  func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit
  func put(_ chunks: [[UInt8]]) async throws
}

extension UploadTarget {
  package func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit {
    try await commit(tree)
  }
}

package enum FileCommit: Sendable {
  case stored(id: String)
  case missing([String])
}

/// Receives the bytes done so far, and their total.
public typealias FileProgress = @Sendable (_ done: Int, _ total: Int) -> Void

extension FileScan {
  /// Chunks are missing again if the runner changes its owner during an upload.
  private static let maximumRounds = 5
  /// Up to these sizes, it is cheaper to send the files than to ask which of their chunks are missing.
  private static let offered = (files: 64, bytes: 64 << 10)

  /// Reads and hashes the files that were added since the last call.
  package mutating func nameChunks() async throws {
    try await SideThreads.files.run { [files] in try files.checkDistinct() }
    for index in files.indices where files[index].chunks.isEmpty {
      files[index].chunks = stride(from: 0, to: files[index].size, by: Chunk.bytes).map { _ in "" }
    }
    let scan = self
    for batch in files.places.filter(\.name.isEmpty).batches {
      try Task.checkCancellation()
      let names = try await SideThreads.files.run { try batch.map { Chunk.name(of: try scan.read($0)) } }
      for (place, name) in zip(batch, names) { files[place.file].chunks[place.offset / Chunk.bytes] = name }
    }
  }

  /// Sends the chunks that `target` lacks, and returns the id of the file set.
  package func upload(to target: any UploadTarget, progress: FileProgress = { _, _ in }) async throws -> String {
    var named = self
    try await named.nameChunks()
    let entries = named.files
    let tree = await SideThreads.files.run { self.tree(of: entries) }
    let isSmall = entries.count <= Self.offered.files && entries.totalBytes <= Self.offered.bytes
    @Sendable func allChunks() async throws -> [[UInt8]] {
      try await SideThreads.files.run { try entries.places.map { try read($0) } }
    }
    for _ in 0..<Self.maximumRounds {
      switch try await isSmall ? target.commit(tree, offering: allChunks) : target.commit(tree) {
      case .stored(let id): return id
      case .missing(let names):
        let places = entries.places.once(names)
        let total = places.reduce(0) { $0 + $1.size }
        var done = 0
        for batch in places.batches {
          try await target.put(try await SideThreads.files.run { try batch.map { try read($0) } })
          done += batch.reduce(0) { $0 + $1.size }
          progress(done, total)
        }
      }
    }
    throw FileError(
      "the uploaded data expired or moved before it was complete; try again, or raise jobs.upload_seconds")
  }
}

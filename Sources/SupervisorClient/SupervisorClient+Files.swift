import EventLoop
import JSONRPC
import JobFiles
import TLS

// These methods throw `ClientError`, or `FileError` for a problem with local files.

extension SupervisorClient {
  /// Uploads files and directories, and returns the value for the field `inputs` of the runner's jobs.
  ///
  /// A relative path without `..` keeps its directories in the workspace; any other is placed under its last name.
  /// Modification times, and relative links among the files, are kept.
  public func upload(
    inputs paths: [String], relativeTo base: String = ".", runner: String, progress: FileProgress = { _, _ in }
  ) async throws -> String {
    try await upload(for: runner, progress) { try $0.add(inputs: paths, relativeTo: base) }
  }

  /// Like `upload(inputs:relativeTo:runner:progress:)`, without the entries of directories that match a pattern, such
  /// as `.git` or `*.o`.
  public func upload(
    inputs paths: [String], excluding patterns: [String], relativeTo base: String = ".", runner: String,
    progress: FileProgress = { _, _ in }
  ) async throws -> String {
    try await upload(for: runner, excluding: patterns, progress) { try $0.add(inputs: paths, relativeTo: base) }
  }

  /// Returns a value of `inputs` for each path, which has that path and all of `shared`. Those are read and sent once.
  /// - Parameter progress: counts paths.
  package func upload(
    each paths: [String], beside shared: [String], excluding patterns: [String], runner: String, progress: FileProgress
  ) async throws -> [String] {
    var common = try await scan(excluding: patterns) { try $0.add(inputs: shared, relativeTo: ".") }
    try await common.nameChunks()
    let target = FileCalls(self, about: "runner", runner)
    var ids: [String] = []
    while ids.count < paths.count {
      // The first goes alone, with the shared files. The others overlap, so that the store commits them together.
      let batch = Array(paths[ids.count...].prefix(ids.isEmpty ? 1 : 32))
      let results = await batch.concurrentMap(on: loop) { [common, loop] path -> Result<String, any Error> in
        do {
          let own = try await loop.blocking {
            var own = common
            try own.add(inputs: [path], relativeTo: ".")
            return own
          }
          let id = try await own.upload(to: target)
          return .success(id)
        } catch let error as FileError {
          return .failure(FileError("cannot upload \(path): \(error)"))
        } catch {
          return .failure(error)
        }
      }
      ids += try results.map { try $0.get() }
      progress(ids.count, paths.count)
    }
    return ids
  }

  /// Uploads a file, or standard input for `-`, and returns the value for the field `stdin` of the runner's jobs.
  public func upload(
    stdin path: String, relativeTo base: String = ".", runner: String, progress: FileProgress = { _, _ in }
  ) async throws -> String {
    try await upload(for: runner, progress) { try $0.add(stdin: path, relativeTo: base) }
  }

  /// Saves the artifacts of a job that has ended, and returns their paths below `directory`, which it creates.
  /// - Parameter declared: the only paths that may be written; by default, the job's `artifacts` as the node has them.
  /// - Parameter name: a subdirectory for this job, which must not be a link.
  @discardableResult
  public func downloadArtifacts(
    of job: String, declared: [String]? = nil, to directory: String = ".", inside name: String? = nil,
    overwrite: Bool = false,
    progress: FileProgress = { _, _ in }
  ) async throws -> [String] {
    let calls = FileCalls(self, about: "job_id", job)
    let listing = try await calls.call("job.artifacts")
    var tree = try FileTree(json: listing)
    try await tree.check(declared: declared?.map(RelativePath.normalized) ?? listing["declared"]?.strings ?? [])
    if tree.files.isEmpty { return [] }
    if let name { tree = tree.moved(into: name) }
    let root = try await loop.blocking { try OpenFile.makingDirectory(directory) }
    try await FileWriter(in: root, overwrites: overwrite).write(tree, progress: progress) { names in
      let chunks = try await calls.chunks(["chunks": JSON(strings: names)])
      guard chunks.map(Chunk.name) == names else { throw FileError("an artifact does not match its checksum") }
      return chunks
    }
    return tree.files.map(\.path)
  }

  /// The limits on a job's files.
  package func fileLimits() async throws(ClientError) -> FileLimits {
    if let knownFileLimits { return knownFileLimits }
    let features = try await plainAnswer(to: "node.features", .object([:]), timeout: nil).result
    var limits = FileLimits()
    if let bytes = features["max_file_bytes"]?.intValue { limits.bytes = Int(bytes) }
    if let count = features["max_files"]?.intValue { limits.count = Int(count) }
    knownFileLimits = limits
    return limits
  }

  private func upload(
    for runner: String, excluding patterns: [String] = [], _ progress: FileProgress,
    _ find: @escaping @Sendable (inout FileScan) throws -> Void
  ) async throws -> String {
    try await scan(excluding: patterns, find).upload(
      to: FileCalls(self, about: "runner", runner), progress: progress)
  }

  private func scan(excluding patterns: [String], _ find: @escaping @Sendable (inout FileScan) throws -> Void)
    async throws -> FileScan
  {
    let limits = try await fileLimits()
    return try await loop.blocking {
      var scan = FileScan(limits: limits, excluding: try Exclusions(patterns))
      try find(&scan)
      return scan
    }
  }
}

/// The calls about the files of one runner, job or lease.
package struct FileCalls: UploadTarget {
  private static let maximumTries = 20

  package let client: SupervisorClient
  private let subject: (key: String, value: JSON)

  package init(_ client: SupervisorClient, about field: String, _ name: String) {
    self.client = client
    subject = (field, .string(name))
  }

  package func commit(_ tree: FileTree) async throws -> FileCommit {
    let result = try await call("files.commit", tree.fields)
    return result["id"]?.stringValue.map { .stored(id: $0) } ?? .missing(result["missing"]?.strings ?? [])
  }

  package func put(_ chunks: [[UInt8]]) async throws {
    _ = try await call("files.put", ["chunks": JSON(strings: chunks.map { Base64.encode($0) })])
  }

  package func chunks(_ fields: JSONObject) async throws -> [[UInt8]] {
    let chunks = try await call("files.get", fields).strings?.compactMap(Base64.decode)
    guard let chunks, chunks.count == fields["chunks"]?.arrayValue?.count else {
      throw FileError("the node sent invalid chunks")
    }
    return chunks
  }

  /// Waits when the node asks for that, since a large file takes enough calls to reach a key's rate limit.
  package func call(_ method: String, _ fields: JSONObject = [:]) async throws -> JSON {
    let params = JSON.object(JSONObject(members: [subject] + fields.members))
    for _ in 1..<Self.maximumTries {
      do throws(ClientError) { return try await client.call(method, params) } catch {
        guard case .rpc(ErrorCode.unavailable, _, _) = error else { throw error }
      }
      try await client.loop.sleep(for: .milliseconds(250))
    }
    return try await client.call(method, params)
  }
}

import EventLoop
import ExactText
import JSON
import JobFiles
import Wire

/// An immutable list of files, which any number of one runner's jobs may use.
package struct FileSet: Sendable {
  /// A hash of the runner and the files. If they have metadata, a dot and a hash of that follow.
  package let id: String
  package let runner: RunnerName
  package let tree: FileTree
  /// The files as a JSON array or, with metadata, `FileTree.fields`.
  package let encoded: [UInt8]

  package var files: [FileEntry] { tree.files }

  package init(_ files: [FileEntry], of runner: RunnerName) { self.init(FileTree(files), of: runner) }

  package init(_ tree: FileTree, of runner: RunnerName) {
    var tree = tree
    tree.files.sort { $0.path.precedesExactly($1.path) }
    self.init(tree, encoded: (tree.hasMetadata ? JSON.object(tree.fields) : tree.files.json).serialized(), runner)
  }

  package init?(encoded: [UInt8], of runner: RunnerName) {
    guard let json = try? JSON.parse(encoded),
      let files = try? (json["files"] ?? json).arrayValue?.map({ try FileEntry(json: $0) }),
      let tree = try? FileTree(files, metadata: json["metadata"])
    else { return nil }
    self.init(tree, encoded: encoded, runner)
  }

  private init(_ tree: FileTree, encoded: [UInt8], _ runner: RunnerName) {
    (self.tree, self.encoded, self.runner) = (tree, encoded, runner)
    let whole = Chunk.name(of: runner.wireBytes + encoded)
    id = tree.hasMetadata ? "\(Chunk.name(of: runner.wireBytes + tree.files.json.serialized())).\(whole)" : whole
  }

  package static func isID(_ text: String) -> Bool {
    text.utf8.count <= 129 && text.fields(separatedBy: ".", maxSplits: 1, keepingEmpty: true).allSatisfy(Chunk.isName)
  }

  /// The id that a set would have without its metadata, by which jobs are compared.
  package static func contentID(_ id: String) -> String {
    String(decoding: id.utf8.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self)
  }
}

extension FileSet: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(WireBytes(encoded))
    writer.add(runner)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard let set = FileSet(encoded: try reader.value(WireBytes.self).bytes, of: try reader.value()) else {
      throw MalformedWire("an invalid file set")
    }
    self = set
  }
}

/// A store that keeps the files of its jobs (docs/internals/files.md).
package protocol FileStore: Sendable {
  /// Stores chunks, and lets the runner's file sets use them.
  func put(_ chunks: [[UInt8]], for runner: RunnerName) async throws(JobStoreError)
  /// Stores a set, or else returns the chunks that its runner has not uploaded.
  func commit(_ set: FileSet) async throws(JobStoreError) -> [String]
  /// Deletes chunks that were put for a set which will not be committed, unless something else needs them.
  func discard(_ names: [String], of runner: RunnerName) async throws(JobStoreError)
  func fileSet(_ id: String) async throws(JobStoreError) -> FileSet?
  /// Restarts the time for which a set is kept without a job, and returns whether the runner has it.
  func retain(_ id: String, of runner: RunnerName) async throws(JobStoreError) -> Bool
  /// Like `retain`, and returns the set.
  func retainedSet(_ id: String, of runner: RunnerName) async throws(JobStoreError) -> FileSet?
  /// Returns `nil` unless all chunks belong to the set and fit into one call.
  func chunks(_ names: [String], ofSet id: String) async throws(JobStoreError) -> [[UInt8]]?
  /// Does nothing unless `attempt` is the job's latest.
  func attach(artifacts id: String, to job: JobID, attempt: Int) async throws(JobStoreError)
  /// Does the work of `put`, `commit` and `attach` in one transaction.
  /// - Parameter chunks: all chunks of the set.
  func attach(artifacts set: FileSet, with chunks: [[UInt8]], to job: JobID, attempt: Int) async throws(JobStoreError)
  /// The id of the set with an attempt's artifacts.
  func artifacts(of job: JobID, attempt: Int) async throws(JobStoreError) -> String?
  /// The next set, in the order of ids, that a job uses or that is among `code`.
  func usedFileSet(after id: String, code: [String]) async throws(JobStoreError) -> FileSet?
  /// Deletes what no job uses, unless it was uploaded or retained within `time`.
  /// - Parameter code: the ids of the sets with runners' code, which stay too.
  func deleteUnusedFiles(olderThan time: Duration, except code: [String]) async throws(JobStoreError)
}

extension FileStore {
  /// Fills in `WholeJob.artifacts`.
  package func addingArtifacts(to jobs: [WholeJob]) async throws(JobStoreError) -> [WholeJob] {
    var jobs = jobs
    for (index, id) in try await artifacts(of: jobs.map(\.record)).enumerated() { jobs[index].artifacts = id }
    return jobs
  }

  /// The id of the set with a job's artifacts, once it has ended.
  package func artifacts(of record: JobRecord) async throws(JobStoreError) -> String? {
    guard record.mayHaveArtifacts else { return nil }
    return try await artifacts(of: record.job.id, attempt: record.attempt)
  }

  /// Looks up those of many jobs together.
  func artifacts(of records: [JobRecord]) async throws(JobStoreError) -> [String?] {
    var ids = [String?](repeating: nil, count: records.count)
    let wanted = records.indices.filter { records[$0].mayHaveArtifacts }
    let found = try await wanted.concurrentMapUntilFailure(atOnce: 256) { (index) async throws(JobStoreError) in
      try await self.artifacts(of: records[index])
    }
    for (index, id) in zip(wanted, found) { ids[index] = id }
    return ids
  }
}

extension JobRecord {
  fileprivate var mayHaveArtifacts: Bool { status.isFinal && job.features.contains(.files) }
}

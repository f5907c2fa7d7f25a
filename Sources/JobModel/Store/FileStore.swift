import Cluster
import ExactText
import JSON
import JobFiles

/// An immutable list of files, which any number of one runner's jobs may use.
package struct FileSet: Sendable {
  /// A hash of the runner and the files.
  package let id: String
  package let runner: RunnerName
  package let files: [FileEntry]
  /// `files` as JSON.
  package let encoded: [UInt8]

  package init(_ files: [FileEntry], of runner: RunnerName) {
    let sorted = files.sorted { $0.path.precedesExactly($1.path) }
    self.init(sorted, encoded: sorted.json.serialized(), runner)
  }

  package init?(encoded: [UInt8], of runner: RunnerName) {
    guard let files = try? JSON.parse(encoded).arrayValue?.map({ try FileEntry(json: $0) }) else { return nil }
    self.init(files, encoded: encoded, runner)
  }

  private init(_ files: [FileEntry], encoded: [UInt8], _ runner: RunnerName) {
    (self.files, self.encoded, self.runner) = (files, encoded, runner)
    id = Chunk.name(of: runner.wireBytes + encoded)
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
  func fileSet(_ id: String) async throws(JobStoreError) -> FileSet?
  /// Restarts the time for which a set is kept without a job, and returns whether the runner has it.
  func retain(_ id: String, of runner: RunnerName) async throws(JobStoreError) -> Bool
  /// Returns `nil` unless all chunks belong to the set and fit into one call.
  func chunks(_ names: [String], ofSet id: String) async throws(JobStoreError) -> [[UInt8]]?
  /// Does nothing unless `attempt` is the job's latest.
  func attach(artifacts id: String, to job: JobID, attempt: Int) async throws(JobStoreError)
  /// The id of the set with an attempt's artifacts.
  func artifacts(of job: JobID, attempt: Int) async throws(JobStoreError) -> String?
  /// The next set, in the order of ids, that a job uses.
  func usedFileSet(after id: String) async throws(JobStoreError) -> FileSet?
  /// Deletes what no job uses, unless it was uploaded or retained within `time`.
  func deleteUnusedFiles(olderThan time: Duration) async throws(JobStoreError)
}

extension FileStore {
  /// Fills in `WholeJob.artifacts`.
  package func addingArtifacts(to jobs: [WholeJob]) async throws(JobStoreError) -> [WholeJob] {
    var jobs = jobs
    for index in jobs.indices where jobs[index].record.job.features.contains(.files) {
      let record = jobs[index].record
      if record.status.isFinal {
        jobs[index].artifacts = try await artifacts(of: record.job.id, attempt: record.attempt)
      }
    }
    return jobs
  }

  /// Gives adopted jobs their artifacts, unless they have some.
  func attachArtifacts(of jobs: [WholeJob], _ adoptions: [Adoption]) async throws(JobStoreError) {
    for (job, adoption) in zip(jobs, adoptions) {
      guard let set = job.artifacts else { continue }
      let id =
        switch adoption {
        case .added, .present: job.record.job.id
        case .renamed(let id), .otherResult(let id): id
        }
      guard try await artifacts(of: id, attempt: job.record.attempt) == nil else { continue }
      try await attach(artifacts: set, to: id, attempt: job.record.attempt)
    }
  }
}

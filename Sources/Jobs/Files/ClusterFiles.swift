import Cluster
import EventLoop
import Gossip
import JobFiles

/// Routes calls about files to the store that has them.
package final class ClusterFiles: Sendable {
  let router: Router
  let routing: any JobRouting
  package let limits: FileLimits

  package init(_ router: Router, _ routing: any JobRouting, limits: FileLimits) {
    (self.router, self.routing, self.limits) = (router, routing, limits)
  }

  // MARK: Uploads

  /// Where the inputs of a runner's jobs go.
  package func uploads(for runner: RunnerName) -> any UploadTarget { Uploads(files: self, runner: runner) }

  private struct Uploads: UploadTarget {
    let files: ClusterFiles
    let runner: RunnerName

    func put(_ chunks: [[UInt8]]) async throws {
      try await files.routing.askStore(ofFilesFor: runner, within: ClusterSystem.defaultLimit) {
        try await $0.call(Calls.putChunks, (chunks.map { WireBytes($0) }, for: runner))
      }
    }

    func commit(_ tree: FileTree) async throws -> FileCommit {
      let set = await SideThreads.files.run { [runner] in FileSet(tree, of: runner) }
      let missing = try await files.routing.askStore(ofFilesFor: runner, within: ClusterSystem.defaultLimit) {
        try await $0.call(Calls.commitFiles, set)
      }
      return missing.isEmpty ? .stored(id: set.id) : .missing(missing)
    }
  }

  /// Throws unless the uploads of a new job exist and are within the limits.
  package func checkUploads(of job: Job) async throws(SupervisorError) {
    var all: [FileEntry] = []
    for case (let field, let id?) in [("stdin", job.attachments.stdin), ("inputs", job.attachments.inputs)] {
      let set = try await routing.askStore(ofFilesFor: job.runner, within: nil) {
        try await $0.call(Calls.gatherFiles, (id, of: job.runner))
      }
      guard let set else {
        throw .invalidJob(
          field: field, reason: "was not uploaded for runner \"\(job.runner)\", or has expired; upload it again")
      }
      if field == "stdin", set.files.count != 1 || set.files[0].kind == .directory {
        throw .invalidJob(field: field, reason: "must be exactly one file")
      }
      all += set.files
      do throws(FileError) { try limits.check(bytes: all.totalBytes, count: all.count) } catch {
        throw .invalidJob(field: field, reason: "is too large: \(error)")
      }
    }
  }

  // MARK: Jobs

  /// The files of a running attempt; without a lease, of one that this node executes as the job's owner.
  package func attempt(of job: JobID, by lease: WorkLease?, number: Int? = nil) -> any AttemptFiles {
    RoutedAttemptFiles(files: self, job: job, lease: lease, attempt: lease == nil ? number : nil)
  }

  /// Finds a job that has ended.
  package func ended(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobFileState {
    let state = try await state(of: id, scope)
    guard state.status.isFinal else { throw .store(.wrongState(id, state.status)) }
    return state
  }

  package func artifacts(of job: JobFileState) async throws(SupervisorError) -> FileTree {
    guard let id = job.artifacts else { return FileTree([]) }
    return try await tree(ofSet: id, job)
  }

  package func artifactChunks(_ names: [String], of job: JobFileState) async throws(SupervisorError) -> [[UInt8]] {
    try await chunks(names, ofSet: job.artifacts, job)
  }

  func state(of id: JobID, _ scope: JobScope, isLocal: Bool = false) async throws(SupervisorError) -> JobFileState {
    guard isLocal else {
      return try await routing.askStore(having: id) { try await $0.call(Calls.fileState, (id, of: scope)) }
    }
    return try await router.ask(router.node, "job \(id)") { try await $0.call(Calls.fileState, (id, of: scope)) }
  }

  func tree(ofSet id: String, _ job: JobFileState) async throws(SupervisorError) -> FileTree {
    if let set = try await router.ask(job.node, "files", { try await $0.call(Calls.fileSet, id) }) { return set.tree }
    let set = try await router.ask(job.node, within: nil, "files") {
      try await $0.call(Calls.gatherFiles, (id, of: job.runner))
    }
    guard let set else { throw .files("the job's files are no longer stored") }
    return set.tree
  }

  func chunks(_ names: [String], ofSet id: String?, _ job: JobFileState) async throws(SupervisorError) -> [[UInt8]] {
    guard let id else { throw .files("the job has no such files") }
    return try await router.ask(job.node, "files") { try await $0.call(Calls.chunks, (names, ofSet: id)) }.map(\.bytes)
  }
}

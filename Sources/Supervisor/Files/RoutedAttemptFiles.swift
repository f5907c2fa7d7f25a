import Cluster
import ExactText
import JobFiles

/// Serves an attempt's files, to this node or to a worker. Every call checks the lease and the submitter's access.
///
/// The sources are `stdin`, `inputs`, `NAME/artifacts`, `NAME/stdout` and `NAME/result`. Chunks of the last two are
/// named `ATTEMPT:OFFSET`.
struct RoutedAttemptFiles: AttemptFiles {
  let files: ClusterFiles
  let job: JobID
  let lease: WorkLease?

  func limits() -> FileLimits { files.limits }
  func isTransient(_ error: any Error) -> Bool { (error as? SupervisorError)?.isTransient ?? false }

  func inputs() async throws -> [InputGroup] {
    let own = try await running()
    var groups: [InputGroup] = []
    var (bytes, count) = (0, 0)
    func add(_ source: String, _ entries: [FileEntry]) throws {
      groups.append(InputGroup(source: source, files: entries))
      (bytes, count) = (bytes + entries.totalBytes, count + entries.count)
      try files.limits.check(bytes: bytes, count: count)
    }
    if let id = own.attachments.stdin { try add(InputGroup.stdin, await files.entries(ofSet: id, own)) }
    if let id = own.attachments.inputs { try add("inputs", await files.entries(ofSet: id, own)) }
    for name in own.attachments.inputFrom.keys.sorted() {
      let (id, source) = try await source(name, of: own)
      let outputSize = try await stdout(of: id, source, from: .max / 2, limit: 1).offset
      for case (let path, let size?) in [("\(name)/stdout", outputSize), ("\(name)/result", source.returnedBytes)] {
        let chunks = stride(from: 0, to: size, by: Chunk.bytes).map { "\(source.attempt):\($0)" }
        try add(path, [FileEntry(path: path, size: size, chunks: chunks)])
      }
      var artifacts = try await files.artifacts(of: source)
      for index in artifacts.indices { artifacts[index].path = "\(name)/artifacts/\(artifacts[index].path)" }
      try add(
        "\(name)/artifacts", artifacts.isEmpty ? [FileEntry(path: "\(name)/artifacts", kind: .directory)] : artifacts)
    }
    try groups.filter { $0.source != InputGroup.stdin }.flatMap(\.files).checkDistinct()
    return groups
  }

  func chunks(_ names: [String], from origin: String) async throws -> [[UInt8]] {
    let own = try await running()
    if origin == InputGroup.stdin { return try await files.chunks(names, ofSet: own.attachments.stdin, own) }
    if origin == "inputs" { return try await files.chunks(names, ofSet: own.attachments.inputs, own) }
    let parts = RelativePath.components(origin)
    let (id, source) = try await source(ExactText(parts[0]), of: own)
    if parts.dropFirst() == ["artifacts"] { return try await files.artifactChunks(names, of: source) }
    let numbers = names.flatMap { $0.split(separator: ":") }.compactMap { UInt32($0) }.map { Int($0) }
    let isResult = parts.dropFirst() == ["result"]
    guard isResult || parts.dropFirst() == ["stdout"], numbers.count == 2 else {
      throw FileError("the job has no such chunks")
    }
    guard numbers[0] == source.attempt else { throw FileError("job \"\(id)\" was retried while its output was read") }
    if isResult {
      let chunk = try await files.router.ask(source.node, "job \(id)") {
        try await $0.returnValue(id, of: JobScope(runners: [source.runner]), attempt: source.attempt, from: numbers[1])
      }
      return [chunk.bytes]
    }
    var bytes: [UInt8] = []
    while bytes.count < Chunk.bytes {
      let part = try await stdout(of: id, source, from: numbers[1] + bytes.count, limit: Chunk.bytes - bytes.count)
      bytes += part.bytes
      if part.isAtEnd || part.bytes.isEmpty { break }
    }
    return [bytes]
  }

  func put(_ chunks: [[UInt8]]) async throws {
    let own = try await running()
    try await files.router.ask(own.node, "files") {
      try await $0.putChunks(chunks.map { WireBytes($0) }, for: own.runner)
    }
  }

  func commit(_ entries: [FileEntry]) async throws -> FileCommit {
    let own = try await running()
    try entries.check(declared: own.attachments.artifacts)
    let set = FileSet(entries, of: own.runner)
    let missing = try await files.router.ask(own.node, "files") { try await $0.commitFiles(set) }
    guard missing.isEmpty else { return .missing(missing) }
    try await files.router.ask(own.node, "files") { try await $0.attachFiles(set.id, to: job, attempt: own.attempt) }
    return .stored(id: set.id)
  }

  private func running() async throws(SupervisorError) -> JobFileState {
    do throws(SupervisorError) {
      let state = try await files.state(of: job, .all, isLocal: lease == nil)
      if state.status == .running, state.lease == lease?.number { return state }
      guard let lease, state.lease != lease.number, !files.routing.storeHasAllJobs else { throw .leaseOver(job) }
      return try await duplicate(under: lease)
    } catch .store(.notFound) {
      throw .leaseOver(job)
    }
  }

  /// Searches all members, since another job may have the same id.
  private func duplicate(under lease: WorkLease) async throws(SupervisorError) -> JobFileState {
    let all = await files.router.askMembers { [job] member -> [JobFileState] in
      do { return [try await member.fileState(job, of: .all)] } catch SupervisorError.store(.notFound) { return [] }
    }
    let own = all.values.joined().first { $0.lease == lease.number }
    if own == nil, !all.unreachable.isEmpty { throw .ownerUnreachable(all.unreachable, "job \(job) may run there") }
    guard let own, own.status == .running else { throw .leaseOver(job) }
    return own
  }

  private func source(_ name: ExactText, of own: JobFileState) async throws -> (JobID, JobFileState) {
    guard let id = own.attachments.inputFrom[name] else { throw FileError("the job has no such source") }
    do throws(SupervisorError) {
      return (id, try await files.ended(id, of: JobScope(runners: own.attachments.inputRunners.map { Set($0) })))
    } catch {
      switch error {
      case .store(.notFound), .outOfScope:
        throw FileError("job \"\(id)\" was deleted, or the submitter's key has no access to its runner")
      case .store(.wrongState(_, let status)):
        throw FileError("job \"\(id)\" is \(status.rawValue) again")
      default: throw error
      }
    }
  }

  private func stdout(of id: JobID, _ source: JobFileState, from offset: Int, limit: Int) async throws
    -> OutputPart.Stream
  {
    let part = try await files.routing.askHolder(of: id) {
      try await $0.output(id, of: JobScope(runners: [source.runner]), OutputRequest(stdout: offset, limit: limit))
    }
    guard part.attempt == source.attempt else { throw FileError("job \"\(id)\" was retried while its output was read") }
    guard part.stdout.dropped == 0 else {
      throw FileError(
        "the output of job \"\(id)\" is truncated; raise jobs.max_output_bytes, or write it to an artifact")
    }
    return part.stdout
  }
}

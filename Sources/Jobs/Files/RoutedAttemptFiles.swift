import Cluster
import EventLoop
import ExactText
import JobFiles
import Synchronization

/// Serves an attempt's files, to this node or to a worker. Every call checks the lease and the submitter's access.
///
/// The sources are `stdin`, `inputs`, `NAME/artifacts`, `NAME/stdout` and `NAME/result`. Chunks of the last two are
/// named `ATTEMPT:OFFSET`.
package final class RoutedAttemptFiles: AttemptFiles {
  let files: ClusterFiles
  let job: JobID
  let lease: WorkLease?
  /// The number of an attempt without a lease, which may outlive the start of the next one.
  let attempt: Int?
  /// The sources as `inputs` has found them in a shared store, which spares `chunks` their lookups.
  private let listed = Mutex<[ExactText: (id: JobID, state: JobFileState)]>([:])

  package init(files: ClusterFiles, job: JobID, lease: WorkLease?, attempt: Int?) {
    (self.files, self.job, self.lease, self.attempt) = (files, job, lease, attempt)
  }

  private var isStoreShared: Bool { files.router.core.store.asShared != nil }

  package func limits() -> FileLimits { files.limits }
  package func isTransient(_ error: any Error) -> Bool { (error as? SupervisorError)?.isTransient ?? false }

  package func inputs() async throws -> [InputGroup] {
    let own = try await running()
    var groups: [InputGroup] = []
    var (bytes, count) = (0, 0)
    func add(_ more: [InputGroup]) throws(FileError) {
      let entries = more.flatMap(\.tree.files)
      try files.limits.check(bytes: bytes + entries.totalBytes, count: count + entries.count)
      (bytes, count) = (bytes + entries.totalBytes, count + entries.count)
      groups += more
    }
    // A step with `always` starts despite a source that it cannot get, since that may be the failure to clean up after.
    var isAlways = false
    func throwUnlessAlways(_ error: FileError) async throws {
      if !isAlways { isAlways = try await files.routing.record(job, of: .all).job.rules.always }
      guard isAlways else { throw error }
    }
    for case (let source, let id?) in [(InputGroup.stdin, own.attachments.stdin), ("inputs", own.attachments.inputs)] {
      try add([InputGroup(source: source, tree: await files.tree(ofSet: id, own))])
    }
    let names = own.attachments.inputFrom.keys.sorted()
    // The limits are checked after each part, so that the listings in memory stay bounded.
    for start in stride(from: 0, to: names.count, by: InputGroup.concurrentSources) {
      let part = Array(names[start...].prefix(InputGroup.concurrentSources))
      let sources = try await part.concurrentMapUntilFailure(atOnce: part.count) { name -> Source in
        do { return try await self.results(name, of: own) } catch let error as FileError {
          return .missing(name, error)
        }
      }
      for (name, source) in zip(part, sources) {
        if let fault = source.fault { try await throwUnlessAlways(fault) }
        do throws(FileError) { try add(source.groups) } catch {
          try await throwUnlessAlways(error)
          groups += Source.missing(name, error).groups
        }
      }
    }
    let entries = groups.filter { $0.source != InputGroup.stdin }.flatMap(\.tree.files)
    try await SideThreads.files.run { try entries.checkDistinct() }
    return groups
  }

  /// What one entry of `input_from` provides.
  private struct Source: Sendable {
    let groups: [InputGroup]
    /// Why none of it can be read.
    var fault: FileError?

    static func missing(_ name: ExactText, _ error: FileError) -> Source {
      let log = InputGroup.unreadable("\(name)/stdout", warning: "the results in \(name) cannot be read: \(error)")
      return Source(groups: [log, .unreadable("\(name)/artifacts", warning: nil)], fault: error)
    }
  }

  private func results(_ name: ExactText, of own: JobFileState) async throws -> Source {
    async let early = endOfSharedOutput(name, of: own)
    let (id, source) = try await source(name, of: own)
    // A skipped source provides no directory.
    if source.status == .completed, source.attempt == 0, source.returnedBytes == nil { return Source(groups: []) }
    if isStoreShared { listed.withLock { $0[name] = (id, source) } }
    let output: OutputPart.Stream
    if let part = await early, part.isFinal, part.attempt == source.attempt {
      output = part.stdout
    } else {
      output = try await stdout(of: id, source, from: Self.endOfOutput, limit: 1)
    }
    let artifacts = try await files.artifacts(of: source)
    var masked: MaskCounts?
    if !source.attachments.secretEnvironment.isEmpty || files.router.local.catalog.deployments[source.runner] != nil {
      masked = try await files.routing.details(id, of: .all).history.masked(inAttempt: source.attempt)
    }
    func file(_ path: String, size: Int, unless fault: FileError?) -> InputGroup {
      if let fault { return .unreadable(path, warning: "\(path) cannot be read: \(fault)") }
      let chunks = stride(from: 0, to: size, by: Chunk.bytes).map { "\(source.attempt):\($0)" }
      return InputGroup(source: path, tree: FileTree([FileEntry(path: path, size: size, chunks: chunks)]))
    }
    // Masked data is as wrong as truncated data, and the original would leak through this job's output.
    var fault = output.dropped > 0 ? Self.truncation(of: id) : Self.masking(masked?.stdout, in: "output", of: id)
    var groups = [file("\(name)/stdout", size: output.offset, unless: fault)]
    if let size = source.returnedBytes {
      // A task's data is its return value, and its output only a log.
      fault = Self.masking(masked?.result, in: "result", of: id)
      groups.append(file("\(name)/result", size: size, unless: fault))
    }
    if !artifacts.files.isEmpty { fault = nil }
    let folder = "\(name)/artifacts"
    let tree = artifacts.files.isEmpty ? FileTree(directory: folder) : artifacts.moved(into: folder)
    return Source(groups: groups + [InputGroup(source: folder, tree: tree)], fault: fault)
  }

  private static var endOfOutput: Int { .max / 2 }

  /// Reads the size of a source's output from a shared store, in the same round trips as the source itself.
  private func endOfSharedOutput(_ name: ExactText, of own: JobFileState) async -> OutputPart? {
    guard isStoreShared, let id = own.attachments.inputFrom[name] else { return nil }
    return try? await output(of: id, own.sourceScope, from: Self.endOfOutput, limit: 1)
  }

  private static func truncation(of id: JobID) -> FileError {
    FileError("the output of job \"\(id)\" is truncated; raise jobs.max_output_bytes, or write it to an artifact")
  }

  private static func masking(_ count: Int?, in part: String, of id: JobID) -> FileError? {
    guard let count, count > 0 else { return nil }
    return FileError(MaskCounts.warning(about: "the \(part) of job \"\(id)\"", count: count))
  }

  package func chunks(_ names: [String], from origin: String) async throws -> [[UInt8]] {
    let own = try await running()
    if origin == InputGroup.stdin { return try await files.chunks(names, ofSet: own.attachments.stdin, own) }
    if origin == "inputs" { return try await files.chunks(names, ofSet: own.attachments.inputs, own) }
    let parts = RelativePath.components(origin)
    let (name, path) = (ExactText(parts[0]), Array(parts.dropFirst()))
    // If this fails, the source's present state tells why.
    if let (id, source) = listed.withLock({ $0[name] }),
      let found = try? await chunks(names, at: path, of: id, source)
    {
      return found
    }
    let (id, source) = try await source(name, of: own)
    return try await chunks(names, at: path, of: id, source)
  }

  private func chunks(_ names: [String], at path: [String], of id: JobID, _ source: JobFileState) async throws
    -> [[UInt8]]
  {
    if path == ["artifacts"] { return try await files.artifactChunks(names, of: source) }
    let numbers = names.flatMap { $0.split(separator: ":") }.compactMap { UInt32($0) }.map { Int($0) }
    let isResult = path == ["result"]
    guard isResult || path == ["stdout"], numbers.count == 2 else {
      throw FileError("the job has no such chunks")
    }
    guard numbers[0] == source.attempt else { throw FileError("job \"\(id)\" was retried while its output was read") }
    if isResult {
      let chunk = try await files.router.ask(source.node, "job \(id)") {
        try await $0.call(
          Calls.returnValue, (id, of: JobScope(runners: [source.runner]), attempt: source.attempt, from: numbers[1]))
      }
      return [chunk.bytes]
    }
    var bytes: [UInt8] = []
    while bytes.count < Chunk.bytes {
      let part = try await stdout(of: id, source, from: numbers[1] + bytes.count, limit: Chunk.bytes - bytes.count)
      guard part.dropped == 0 else { throw Self.truncation(of: id) }
      bytes += part.bytes
      if part.isAtEnd || part.bytes.isEmpty { break }
    }
    return [bytes]
  }

  package func put(_ chunks: [[UInt8]]) async throws {
    let own = try await running()
    try await files.router.ask(own.node, "files") {
      try await $0.call(Calls.putChunks, (chunks.map { WireBytes($0) }, for: own.runner))
    }
  }

  package func commit(_ tree: FileTree) async throws -> FileCommit {
    let own = try await running()
    let set = try await artifacts(tree, of: own)
    let missing = try await files.router.ask(own.node, "files") { try await $0.call(Calls.commitFiles, set) }
    guard missing.isEmpty else { return .missing(missing) }
    try await files.router.ask(own.node, "files") {
      try await $0.call(Calls.attachFiles, (set.id, to: job, attempt: own.attempt))
    }
    return .stored(id: set.id)
  }

  package func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit {
    guard isStoreShared else { return try await commit(tree) }
    let own = try await running()
    let set = try await artifacts(tree, of: own)
    let data = try await chunks()
    try await files.router.files.using {
      try await $0.attach(artifacts: set, with: data, to: job, attempt: own.attempt)
    }
    return .stored(id: set.id)
  }

  private func artifacts(_ tree: FileTree, of own: JobFileState) async throws -> FileSet {
    try await tree.check(declared: own.attachments.artifacts)
    return await SideThreads.files.run { FileSet(tree, of: own.runner) }
  }

  package func running() async throws(SupervisorError) -> JobFileState {
    do throws(SupervisorError) {
      let state = try await files.state(of: job, .all, isLocal: lease == nil)
      if state.status == .running, state.lease == lease?.number, state.attempt == attempt ?? state.attempt {
        return state
      }
      guard let lease, state.lease != lease.number, !files.routing.storeHasAllJobs else { throw .leaseOver(job) }
      return try await duplicate(under: lease)
    } catch .store(.notFound) {
      throw .leaseOver(job)
    }
  }

  /// Searches all members, since another job may have the same id.
  private func duplicate(under lease: WorkLease) async throws(SupervisorError) -> JobFileState {
    let all = await files.router.askMembers { [job] member -> [JobFileState] in
      do { return [try await member.call(Calls.fileState, (job, of: .all))] } catch SupervisorError.store(.notFound) {
        return []
      }
    }
    let own = all.values.joined().first { $0.lease == lease.number }
    if own == nil, !all.unreachable.isEmpty { throw .ownerUnreachable(all.unreachable, "job \(job) may run there") }
    guard let own, own.status == .running else { throw .leaseOver(job) }
    return own
  }

  private func source(_ name: ExactText, of own: JobFileState) async throws -> (JobID, JobFileState) {
    guard let id = own.attachments.inputFrom[name] else { throw FileError("the job has no such source") }
    do throws(SupervisorError) {
      return (id, try await files.ended(id, of: own.sourceScope))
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
    let part = try await output(of: id, JobScope(runners: [source.runner]), from: offset, limit: limit)
    guard part.attempt == source.attempt else { throw FileError("job \"\(id)\" was retried while its output was read") }
    return part.stdout
  }

  private func output(of id: JobID, _ scope: JobScope, from offset: Int, limit: Int) async throws -> OutputPart {
    try await files.routing.askStore(having: id) {
      try await $0.call(Calls.output, (id, of: scope, OutputRequest(stdout: offset, limit: limit)))
    }
  }
}

extension JobFileState {
  /// The jobs that the submitter's key may read.
  fileprivate var sourceScope: JobScope { JobScope(runners: attachments.inputRunners.map { Set($0) }) }
}

extension FileTree {
  fileprivate init(directory path: String) { self.init([FileEntry(path: path, kind: .directory)]) }
}

extension InputGroup {
  fileprivate static func unreadable(_ path: String, warning: String?) -> InputGroup {
    InputGroup(source: path, tree: FileTree(directory: path), isUnreadable: true, warning: warning)
  }
}

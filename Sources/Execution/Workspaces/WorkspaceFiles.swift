import EventLoop
import Glibc
import JobFiles
import JobModel

/// Places an attempt's inputs in its workspace, and collects its artifacts. Use it on the loop.
struct WorkspaceFiles: Sendable {
  /// How long a download is repeated, which covers the restart of a node.
  private static let patience = Duration.seconds(300)
  /// A very short timeout must not fail an ordinary search.
  private static let leastSearchTime = Duration.seconds(2)
  /// How many of the entries that were left out a job's error names.
  private static let namedProblems = 20

  private let job: Job
  private let attempt: Attempt
  private let service: any AttemptFiles
  /// Opened before the job runs, since the job can put something else under that name.
  let root: OpenFile
  private let account: ProcessExecutor.Account?
  private let loop: EventLoop
  /// The job's standard input.
  private(set) var stdin: OpenFile?
  /// What the job's standard error should say about its inputs.
  private(set) var warnings: [String] = []

  /// Downloads the inputs.
  init(
    for job: Job, _ attempt: Attempt, in path: String, by executor: ProcessExecutor, from service: (any AttemptFiles)?,
    on loop: EventLoop
  ) async throws {
    guard let service else { throw FileError("this program cannot transfer files") }
    if let reason = executor.refusalOfStdin(of: job) { throw FileError("stdin \(reason)") }
    (self.job, self.attempt, self.service, self.loop, account) = (job, attempt, service, loop, executor.account)
    root = try await SideThreads.files.run { try OpenFile(path, flags: O_RDONLY | O_DIRECTORY | O_NOFOLLOW) }
    guard job.attachments.hasInputs else { return }
    let groups = try await insisting { try await service.inputs() }
    warnings = groups.compactMap(\.warning)
    stdin = try await download(groups)
  }

  /// Continues with the files that a restart in place has kept.
  init(
    _ kept: KeptAttempt, root: KeptDescriptor, _ attempt: Attempt, in path: String, by executor: ProcessExecutor,
    from service: any AttemptFiles, on loop: EventLoop
  ) {
    (job, self.attempt, self.service, self.loop, account) = (kept.job, attempt, service, loop, executor.account)
    self.root = OpenFile(adopting: root.take(), label: path)
    stdin = kept.input.map { OpenFile(adopting: $0.take(), label: "standard input") }
  }

  /// Returns the job's standard input. The groups have distinct paths, so they are written concurrently.
  private func download(_ groups: [InputGroup]) async throws -> OpenFile? {
    // The job's own inputs go first, since they may contain the directory of a source.
    let own = groups.prefix { $0.source == InputGroup.stdin || $0.source == "inputs" }
    var stdin: OpenFile?
    for group in own {
      if group.source == InputGroup.stdin { stdin = try await downloadStdin(group) } else { try await write(group) }
    }
    _ = try await Array(groups.dropFirst(own.count))
      .concurrentMapUntilFailure(atOnce: InputGroup.concurrentSources, on: loop) { try await write($0) }
    return stdin
  }

  private func write(_ group: InputGroup) async throws {
    let writer = FileWriter(in: root, owner: account.map { ($0.uid, $0.gid) })
    guard group.isUnreadable else { return try await writer.write(group.tree) { try await fetch($0, of: group) } }
    try await SideThreads.files.run { for file in group.tree.files { try writer.makeUnreadable(file.path) } }
  }

  private func downloadStdin(_ group: InputGroup) async throws -> OpenFile {
    let file = try await SideThreads.files.run { try root.makeTemporary() }
    for place in group.tree.files.places {
      for data in try await fetch([place.name], of: group) {
        try await SideThreads.files.run { try file.append(data[...]) }
      }
    }
    return file
  }

  private func fetch(_ names: [String], of group: InputGroup) async throws -> [[UInt8]] {
    try await insisting { try await service.chunks(names, from: group.source) }
  }

  /// Uploads the artifacts that exist. A problem with one fails a job that succeeded; any other job keeps its error.
  /// - Parameter timeoutSeconds: the job's, or 0. The search for patterns may use that much time again.
  func collect(after report: inout AttemptReport, mask: OutputMask?, timeoutSeconds: Double) async {
    guard case .finished(var outcome) = report.end, !job.attachments.artifacts.isEmpty else { return }
    // The upload can make a short attempt a long one.
    defer { report.times = outputTimes }
    let searchTime = timeoutSeconds > 0 ? max(Duration.seconds(timeoutSeconds), Self.leastSearchTime) : nil
    let uploading = Task(executorPreference: loop) { try await upload(searchTime: searchTime) }
    attempt.onStop = { uploading.cancel() }
    defer { attempt.onStop = nil }
    let problem: String
    do {
      guard let missing = try await uploading.value.first, outcome.isSuccess else { return }
      problem = "artifact \"\(missing)\" does not exist"
    } catch {
      if let reason = attempt.stopReason {
        return await replaceEnd(of: &report, by: .interrupted(reason))
      }
      // The job chose the names in the message.
      var text = Array("\(error)".utf8)
      if var mask { text = text.withUnsafeBytes { mask.pass($0) } + mask.finish() }
      // The job may have copied an unreadable input.
      problem = (["cannot collect the artifacts: \(String(decoding: text, as: UTF8.self))"] + warnings)
        .joined(separator: "\n")
    }
    switch outcome.result {
    case .error(let text): outcome.result = .error("\(text)\n\(problem)")
    case .success: (outcome.result, report.summary) = (.error(problem), "its artifacts are incomplete")
    }
    await replaceEnd(of: &report, by: .finished(outcome))
  }

  private var outputTimes: OutputTimes? { attempt.process?.assumeIsolated { $0.clock.times } }

  private func replaceEnd(of report: inout AttemptReport, by end: AttemptEnd) async {
    report.end = end
    // The output is no longer implied by the result.
    if let process = attempt.process { report.unstored = await process.takeLastPieces() }
  }

  /// Returns the paths that do not exist. If an entry cannot be collected, uploads the others before it throws.
  private func upload(searchTime: Duration?) async throws -> [String] {
    let limits = try await insisting(isUpload: true) { try await service.limits() }
    let (scan, missing) = try await SideThreads.files.runCancellable { cancellation in
      var scan = FileScan(limits: limits)
      let workspace = FileScan.Root(root, named: "the workspace", owner: account?.uid)
      let missing = try scan.add(
        artifacts: job.attachments.artifacts, in: workspace, searchTime: searchTime, until: cancellation)
      return (scan, missing)
    }
    _ = try await scan.upload(to: self)
    var failures = Array(scan.problems.prefix(Self.namedProblems))
    if scan.problems.count > failures.count { failures.append("left out \(scan.problems.count - failures.count) more") }
    guard failures.isEmpty else { throw FileError(failures.joined(separator: "\n")) }
    return missing
  }

  /// - Parameter isUpload: whether to wait without a time limit, as the job's result does.
  private func insisting<Value>(isUpload: Bool = false, _ call: () async throws -> Value) async throws -> Value {
    let deadline = ContinuousClock.now + Self.patience
    while true {
      if let reason = attempt.stopReason { throw FileError(reason) }
      do { return try await call() } catch {
        guard service.isTransient(error), isUpload || ContinuousClock.now < deadline else { throw error }
      }
      try await loop.sleep(for: .milliseconds(500))
    }
  }
}

extension WorkspaceFiles: UploadTarget {
  func commit(_ tree: FileTree) async throws -> FileCommit {
    try await insisting(isUpload: true) { try await service.commit(tree) }
  }
  func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit {
    try await insisting(isUpload: true) { try await service.commit(tree, offering: chunks) }
  }
  func put(_ chunks: [[UInt8]]) async throws { try await insisting(isUpload: true) { try await service.put(chunks) } }
}

extension ProcessExecutor {
  /// Why the job cannot have a standard input; it completes the sentence "stdin …".
  func refusalOfStdin(of job: Job) -> String? {
    guard configuration.payload == .stdin, job.attachments.stdin != nil else { return nil }
    return
      "cannot be used with executor \"\(configuration.name)\", which takes its payload there; pass the file as an input"
  }
}

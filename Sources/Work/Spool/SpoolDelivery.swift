import EventLoop
import JobFiles
import Logging

/// Sends spooled entries to the job's holder, and reacts to a refusal as the worker would have.
struct SpoolDelivery: Sendable {
  enum Step: Sendable {
    /// The holder has the entry, or will never take it.
    case delivered(SpoolFile)
    case refused(artifacts: SpoolFile, String)
    /// Nothing of the lease is needed any more.
    case leaseOver
    /// The worker has yet to complete its upload or to end the lease.
    case idle
  }

  let directory: SpoolDirectory
  let recipient: any LeaseRecipient
  let logger: Logger

  /// Chunks are missing again if the job moves during an upload.
  private static let uploadRounds = 3
  /// Takes the place of a piece that cannot be read.
  private static let lossNotice = OutputPiece(
    number: OutputPiece.unnumbered,
    output: JobOutput(stderr: Array("\n[output lost: a file in the spool of the worker's node is damaged]\n".utf8)))

  /// - Throws: if the same step should be tried again later.
  func deliverNext(of lease: WorkLease, _ state: SpooledLease) async throws -> Step {
    guard let file = state.queue.first else {
      return try await refusal { try await recipient.confirm(lease) } == nil ? .idle : .leaseOver
    }
    switch try await read(file, of: lease) {
    case .output(let piece)?:
      let error = try await refusal { _ = try await recipient.keep(piece, of: lease) }
      if let error, error as? SupervisorError != .leaseOver(lease.job) { noteLoss("output", of: lease, error) }
      return .delivered(file)
    case .artifacts(let set)?:
      let error = try await refusal { try await upload(set.tree, of: lease, from: state.retained) }
      return error.map { .refused(artifacts: file, "\($0)") } ?? .delivered(file)
    case .end(let report)?:
      try await end(lease, with: state.refusal.map { report.failing("its artifacts were refused: \($0)") } ?? report)
      return .leaseOver
    case .chunks?, nil:
      let reason = "a file in \(directory.path) is damaged or gone"
      if file.kind == .artifacts { return .refused(artifacts: file, reason) }
      if file.kind == .output { _ = try await refusal { _ = try await recipient.keep(Self.lossNotice, of: lease) } }
      noteLoss(file.kind == .output ? "output" : "the report", of: lease, reason)
      return file.kind == .output ? .delivered(file) : .leaseOver
    }
  }

  private func end(_ lease: WorkLease, with report: AttemptReport) async throws {
    var error = try await refusal { try await recipient.end(lease, with: report) }
    if let reason = error, reason as? SupervisorError != .leaseOver(lease.job), report.end.isSuccess {
      // Without a report, the job would run again.
      error = try await refusal {
        try await recipient.end(lease, with: report.failing("its result was refused: \(reason)"))
      }
    }
    if let error, case .finished = report.end { noteLoss("the result", of: lease, error) }
  }

  private func upload(_ tree: FileTree, of lease: WorkLease, from files: [SpoolFile]) async throws {
    let target = recipient.artifacts(of: lease)
    for _ in 0..<Self.uploadRounds {
      if case .stored = try await target.commit(tree) { return }
      for file in files {
        if case .chunks(let chunks)? = try await read(file, of: lease) { try await target.put(chunks) }
      }
    }
    if case .missing = try await target.commit(tree) { throw FileError("some of their chunks are missing") }
  }

  private func read(_ file: SpoolFile, of lease: WorkLease) async throws(UVError) -> SpoolEntry? {
    try await SideThreads.files.run { [directory] () throws(UVError) in try directory.read(file, of: lease) }
  }

  /// Returns the error with which the holder has refused a call for good, and throws any other.
  private func refusal(_ call: () async throws -> Void) async throws -> (any Error)? {
    do { try await call() } catch {
      guard error is FileError || (error as? SupervisorError)?.awaitsRecipient == false, !Task.isCancelled else {
        throw error
      }
      return error
    }
    return nil
  }

  private func noteLoss(_ what: String, of lease: WorkLease, _ reason: Any) {
    logger.warning("discarding \(what) of a job", metadata: ["job": "\(lease.job)", "reason": "\(reason)"])
  }
}

extension AttemptReport {
  /// Turns a success into a failure.
  fileprivate func failing(_ reason: String) -> AttemptReport {
    guard end.isSuccess else { return self }
    var report = self
    (report.end, report.summary, report.leftovers) = (.finished(WorkOutcome(.error(reason))), reason, nil)
    return report
  }
}

import JobFiles

/// Uploads artifacts to the job's holder or, while that is unavailable, to the spool.
struct SpooledUploads: UploadTarget {
  let spool: ResultSpool
  let lease: WorkLease
  let holder: any LeaseRecipient

  func put(_ chunks: [[UInt8]]) async throws { try await spool.put(chunks, of: lease, at: holder) }
  func commit(_ tree: FileTree) async throws -> FileCommit { try await spool.commit(tree, of: lease, at: holder) }

  func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit {
    try await spool.commit(tree, offering: chunks, of: lease, at: holder)
  }
}

/// The files of an attempt that this node executes.
package struct SpooledFiles: AttemptFiles {
  private let routed: any AttemptFiles
  private let uploads: @Sendable () async -> any UploadTarget

  /// - Parameter number: that of an attempt without a lease.
  package init(of job: JobID, by lease: WorkLease?, number: Int?, own: OwnResults, leased holder: LeaseCalls) {
    let routed = own.clusterFiles.attempt(of: job, by: lease, number: number)
    self.routed = routed
    uploads = {
      if let lease { return SpooledUploads(spool: own.spool, lease: lease, holder: holder) }
      // An attempt that has lost its job gets the refusal.
      guard let record = await own.files.runningRecord(job), record.attempt == number ?? record.attempt else {
        return routed
      }
      return SpooledUploads(spool: own.spool, lease: OwnResults.token(of: record), holder: own)
    }
  }

  package func inputs() async throws -> [InputGroup] { try await routed.inputs() }
  package func limits() async throws -> FileLimits { try await routed.limits() }
  package func isTransient(_ error: any Error) -> Bool { routed.isTransient(error) }

  package func chunks(_ names: [String], from source: String) async throws -> [[UInt8]] {
    try await routed.chunks(names, from: source)
  }

  package func put(_ chunks: [[UInt8]]) async throws { try await uploads().put(chunks) }
  package func commit(_ tree: FileTree) async throws -> FileCommit { try await uploads().commit(tree) }

  package func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit {
    try await uploads().commit(tree, offering: chunks)
  }
}

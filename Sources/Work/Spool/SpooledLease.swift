/// The file of one entry in the spool.
struct SpoolFile: Hashable, Sendable {
  /// Orders the entries of one lease.
  let number: Int
  let kind: SpoolEntry.Kind
  /// The space that it takes, which is at least a block.
  let bytes: Int

  init(number: Int, kind: SpoolEntry.Kind, bytes: Int) {
    (self.number, self.kind, self.bytes) = (number, kind, max(bytes, 4096))
  }
}

/// What the spool has of one lease. It decides where the worker's next call goes, so that the job's holder gets the
/// output in order, and the end of the lease last.
struct SpooledLease: Sendable {
  enum Route: Sendable {
    /// To the holder, or to the spool if the holder is unavailable.
    case holderFirst
    /// To the spool, or to the holder if the spool has no room.
    case spoolFirst
    /// To the spool, because the call must not overtake an entry.
    case spoolOnly
    /// Nowhere, because the end of the lease is in the spool.
    case ended
  }

  /// The entries to deliver, oldest first.
  private(set) var queue: [SpoolFile] = []
  /// Chunks, which go to the holder when it lacks them, and refused artifacts. They stay until the lease is over.
  private(set) var retained: [SpoolFile] = []
  /// The chunks that the worker need not send again. A restart forgets them.
  var chunkNames: Set<String> = []
  /// Set once the holder was too slow to respond to an upload.
  var divertsUploads = false
  /// Why the holder has refused artifacts that the worker believes to be stored.
  private(set) var refusal: String?
  private(set) var nextNumber = 0

  var isEmpty: Bool { queue.isEmpty && retained.isEmpty }
  var hasEnd: Bool { queue.last?.kind.endsLease == true }
  var hasResult: Bool { queue.last?.kind == .result }

  func route(for kind: SpoolEntry.Kind) -> Route {
    if hasEnd { return .ended }
    switch kind {
    case .output: return queue.isEmpty ? .holderFirst : .spoolOnly
    case .result, .release: return queue.isEmpty && refusal == nil ? .holderFirst : .spoolOnly
    case .artifacts where queue.contains { $0.kind == .artifacts }: return .spoolOnly
    // An upload that alternated between the two places would find chunks missing in both.
    case .chunks, .artifacts:
      return divertsUploads || !retained.isEmpty || queue.contains { $0.kind == .artifacts }
        ? .spoolFirst : .holderFirst
    }
  }

  /// Adds a file that is on disk. Call it in the order of their numbers.
  mutating func add(_ file: SpoolFile) {
    nextNumber = file.number + 1
    if file.kind == .chunks { retained.append(file) } else { queue.append(file) }
  }

  /// Forgets files that were deleted.
  mutating func remove(_ files: Set<SpoolFile>) {
    queue.removeAll(where: files.contains)
    retained.removeAll(where: files.contains)
  }

  /// Keeps refused artifacts on disk, so that a restart learns of the refusal again.
  mutating func noteRefusal(of artifacts: SpoolFile, _ reason: String) {
    remove([artifacts])
    retained.append(artifacts)
    refusal = reason
  }
}

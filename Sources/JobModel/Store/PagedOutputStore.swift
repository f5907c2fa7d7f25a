import Wire

/// A store that reads and writes a job's output a few pieces at a time (docs/internals/output.md).
package protocol PagedOutputStore: JobStore {
  /// Returns an attempt's output if it is stored in one row, and otherwise the sizes of its pieces from number `first` on.
  func storedOutput(of record: JobRecord, attempt: Int, from first: Int) async throws(JobStoreError) -> StoredOutput

  nonisolated var outlineCache: OutlineCache { get }

  /// Returns the pieces of all attempts from `place` on, in order, up to the one that reaches `bytes`.
  func outputPage(of id: JobID, from place: PiecePlace, bytes: Int) async throws(JobStoreError) -> OutputPage

  /// Stores a page of another store, if the job has an `AttemptPiece.placeholder`. It is safe to repeat.
  func add(_ page: OutputPage, to id: JobID) async throws(JobStoreError)
}

/// A store that can also receive the output of a job transfer in pages.
package protocol OutputStagingStore: PagedOutputStore {
  /// Whether a job's output is too large to travel in one message with it, or is incomplete.
  func needsPages(_ id: JobID) async throws(JobStoreError) -> Bool

  /// Stores pieces ahead of `EmbeddedJobStore.keep`. `drop` discards them, as does a restart before `keep`.
  func stage(_ pieces: [AttemptPiece], of transfer: TransferID) async throws(JobStoreError)
}

/// How an attempt's output is stored.
package enum StoredOutput: Sendable {
  case whole(JobOutput)
  case pieces([PieceOutline])
}

/// The sizes of a piece, or of consecutive pieces that begin with it. Its bytes may not have been read.
package struct PieceOutline: Sendable {
  package var piece: OutputPiece
  package var stdoutBytes, stderrBytes: Int
  /// The number of the last piece that it covers.
  var lastNumber: Int

  package init(_ piece: OutputPiece, stdoutBytes: Int? = nil, stderrBytes: Int? = nil) {
    self.piece = piece
    self.stdoutBytes = stdoutBytes ?? piece.output.stdout.count
    self.stderrBytes = stderrBytes ?? piece.output.stderr.count
    lastNumber = piece.number
  }

  var bothSizes: Int { stdoutBytes + stderrBytes }
}

/// A position among a job's pieces.
package struct PiecePlace: Hashable, Sendable {
  package let attempt, number: Int

  package init(attempt: Int, number: Int) { (self.attempt, self.number) = (attempt, number) }

  package static let start = PiecePlace(attempt: 1, number: 0)
}

/// Consecutive pieces of one job. An empty page is the last.
package struct OutputPage: Hashable, Sendable {
  /// The usual size of a page.
  package static let bytes = 1 << 18
  package static let maximumPieces = 1000

  package let pieces: [AttemptPiece]
  /// Whether this is the last page, and its store had all of the output.
  package let completes: Bool

  package init(pieces: [AttemptPiece], completes: Bool) { (self.pieces, self.completes) = (pieces, completes) }

  /// Where the next page begins; `nil` after the last.
  package var next: PiecePlace? { pieces.last.map { PiecePlace(attempt: $0.attempt, number: $0.piece.number + 1) } }
}

extension OutputPiece {
  /// Output up to this size is handled in one piece of memory. It is the default of `jobs.max_output_bytes`.
  package static let inlineBytes = 1 << 20
  /// The number of the piece with the end of a stream, which is overwritten. No output follows it.
  package static let tailNumber = Int(Int32.max)
  /// Says that a finished attempt's pieces are its output, where otherwise its result would be.
  package static let seal = OutputPiece(number: tailNumber + 1, output: JobOutput())
  /// The number of an uploaded piece that the job's owner is to put after the others.
  package static let unnumbered = tailNumber + 2
}

extension AttemptPiece {
  /// Stands for the pieces of a job's attempts so far, which follow the job in pages. It is stored with the job until
  /// the last one has arrived.
  package static func placeholder(for record: JobRecord) -> AttemptPiece {
    AttemptPiece(attempt: 0, piece: OutputPiece(number: record.attempt, output: JobOutput()))
  }

  package var isPlaceholder: Bool { attempt == 0 }
}

extension WholeJob {
  /// Creates a job whose pieces follow in pages.
  /// - Parameter output: the last attempt's output, if the job has ended and that is not in pieces.
  package init(paging record: JobRecord, output: JobOutput?, history: String) {
    self.init(record: record, output: output, history: history, pieces: [.placeholder(for: record)])
    if record.status.isFinal, output == nil { pieces.append(AttemptPiece(attempt: record.attempt, piece: .seal)) }
  }

  package var hasPagedOutput: Bool { pieces.first?.isPlaceholder == true }
}

extension JobStoreError {
  /// The error of reading output that a placeholder stands for.
  package static let incompleteOutput = JobStoreError.unavailable(MessageText.incompleteOutput)
}

extension PiecePlace: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(attempt)
    writer.add(number)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(attempt: try reader.value(), number: try reader.value())
  }
}

extension OutputPage: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(pieces)
    writer.add(completes)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(pieces: try reader.value(), completes: try reader.value())
  }
}

import JobModel
import JobStoreSupport

extension SQLiteJobStore: OutputStagingStore {
  package func storedOutput(of record: JobRecord, attempt: Int, from first: Int) async throws(JobStoreError)
    -> StoredOutput
  {
    let stored = try await connections.reading { database -> StoredOutput? in
      if let output = try JobRow.wholeOutput(of: record, attempt: attempt, in: database) { return .whole(output) }
      let rows = PieceRows(of: record.job.id)
      if try rows.incompleteAttempts(in: database) >= attempt { return nil }
      let outlines = try rows.outlines(attempt: attempt, from: first, in: database)
      if !outlines.isEmpty || first > 0 { return .pieces(outlines) }
      // The job may have ended since its record was read, which replaces the pieces of a small output.
      let current = try database.fetch(JobRow.select, [.text(record.job.id.rawValue)], JobRow.record).first ?? record
      return .whole(try JobRow.output(of: current, attempt: attempt, in: database))
    }
    guard let stored else { throw .incompleteOutput }
    return stored
  }

  package func outputPage(of id: JobID, from place: PiecePlace, bytes: Int) async throws(JobStoreError) -> OutputPage {
    try await connections.reading { try PieceRows(of: id).page(from: place, bytes: bytes, in: $0) }
  }

  /// Reads the output of a job that a peer has offered.
  package func outputPage(staged transfer: TransferID, from place: PiecePlace) async throws(JobStoreError) -> OutputPage
  {
    try await connections.reading { try PieceRows(staged: transfer).page(from: place, bytes: OutputPage.bytes, in: $0) }
  }

  package func add(_ page: OutputPage, to id: JobID) async throws(JobStoreError) {
    try await submit([.page(page, of: id)])
  }

  package func needsPages(_ id: JobID) async throws(JobStoreError) -> Bool {
    try await connections.reading { try PieceRows(of: id).needPages(in: $0) }
  }

  package func stage(_ pieces: [AttemptPiece], of transfer: TransferID) async throws(JobStoreError) {
    try await submit([.stage(pieces, transfer)])
  }
}

/// The stored pieces of one job or one incoming transfer. SQLite computes `length` without reading a blob.
struct PieceRows {
  /// A table and a condition, whose parameter is `owner`.
  private let source: String
  private let owner: BoundValue

  init(of id: JobID) {
    (source, owner) = ("pieces WHERE job = (SELECT seq FROM jobs WHERE id = ?)", .text(id.rawValue))
  }
  init(staged id: TransferID) { (source, owner) = ("incoming_pieces WHERE transfer = ?", .text(id.rawValue)) }

  /// Deletes the pieces of the job that meets a condition, ahead of the job. Each takes a statement, because
  /// a cascade keeps every page that it changes in the statement's journal, which is in memory.
  static func delete(ofJobWhere condition: String, _ values: [BoundValue], in database: Database) throws {
    let sql = "SELECT rowid FROM pieces WHERE job = (SELECT seq FROM jobs WHERE \(condition))"
    for row in try database.fetch(sql, values, { $0.int(0)! }) {
      try database.run("DELETE FROM pieces WHERE rowid = ?", [.integer(row)])
    }
  }

  /// Returns the last attempt that a placeholder stands for; 0 without one.
  func incompleteAttempts(in database: Database) throws -> Int {
    Int(try database.int("SELECT number FROM \(source) AND attempt = 0", [owner]) ?? 0)
  }

  func needPages(in database: Database) throws -> Bool {
    let sql = "SELECT sum(length(stdout) + length(stderr)) > ? OR min(attempt) = 0 FROM \(source)"
    return try database.int(sql, [.integer(Int64(OutputPiece.inlineBytes)), owner]) == 1
  }

  /// Returns the number of an attempt's last piece.
  func lastNumber(attempt: Int, in database: Database) throws -> Int? {
    try database.int("SELECT max(number) FROM \(source) AND attempt = ?", [owner, .integer(Int64(attempt))]).map {
      Int($0)
    }
  }

  func outlines(attempt: Int, from first: Int, in database: Database) throws -> [PieceOutline] {
    let sql = "SELECT \(PieceOutline.columns) FROM \(source) AND attempt = ? AND number >= ? ORDER BY number"
    return try database.fetch(sql, [owner, .integer(Int64(attempt)), .integer(Int64(first))]) { PieceOutline(row: $0) }
  }

  func page(from place: PiecePlace, bytes: Int, in database: Database) throws -> OutputPage {
    let sql = """
      SELECT stdout, stderr, stdout_dropped, stderr_dropped, attempt, number FROM \(source)
      AND (attempt, number) >= (?, ?) ORDER BY attempt, number LIMIT \(OutputPage.maximumPieces)
      """
    var (pieces, size) = ([AttemptPiece](), 0)
    try database.statement(sql).scan([owner, .integer(Int64(place.attempt)), .integer(Int64(place.number))]) { row in
      let found = AttemptPiece(row)
      pieces.append(found)
      size += found.piece.output.stdout.count + found.piece.output.stderr.count
      return size < bytes
    }
    return OutputPage(pieces: pieces, completes: try pieces.isEmpty && incompleteAttempts(in: database) == 0)
  }
}

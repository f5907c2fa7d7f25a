import JobFiles
import JobModel

/// A `FileStore` in SQL that both databases accept.
///
/// Foreign keys keep a chunk that gains a use while it is being deleted: one of the two transactions fails.
package protocol FileTables: FileStore {
  /// Runs a query.
  func select<Value: Sendable>(_ query: FileStatement, _ decode: @escaping @Sendable (any StoredRow) -> Value)
    async throws(JobStoreError) -> [Value]
  /// Runs statements in one durable transaction.
  func change(_ statements: [FileStatement]) async throws(JobStoreError)
  /// Runs a statement durably, and then a query.
  func change<Value: Sendable>(
    _ statement: FileStatement, thenSelect query: FileStatement, _ decode: @escaping @Sendable (any StoredRow) -> Value
  ) async throws(JobStoreError) -> [Value]
  static var fileDialect: FileDialect { get }
}

/// SQL in which `@` stands for the prefix of table names, and `$1` for the first value.
package struct FileStatement: Sendable {
  package enum Value: Sendable {
    case text(String)
    case texts([String])
    case bytes([UInt8])
    case number(Int)
  }

  package let sql: String
  package let values: [Value]
  /// Whether it only frees space, and so must also run on a full disk.
  package fileprivate(set) var isDeletion = false
  /// Whether it may scan many rows, as opposed to looking some up.
  package fileprivate(set) var isSearch = false

  init(_ sql: String, _ values: Value...) { (self.sql, self.values) = (sql, values) }

  var asSearch: FileStatement {
    var search = self
    search.isSearch = true
    return search
  }
}

/// The SQL that differs between the databases.
package struct FileDialect: Sendable {
  /// The database's time in seconds.
  let now: String
  /// A query with one row for each of the texts in `$1`.
  let list: String
  /// The column by which other tables refer to a job.
  let jobKey: String
  let jobTables: [String]

  package init(now: String, list: String, jobKey: String, jobTables: [String]) {
    (self.now, self.list, self.jobKey, self.jobTables) = (now, list, jobKey, jobTables)
  }

  /// Whether no job uses the set `t`.
  var isUnused: String {
    let uses = jobTables.flatMap { ["\($0) WHERE stdin", "\($0) WHERE inputs"] } + ["artifacts WHERE file_set"]
    return uses.map { "NOT EXISTS (SELECT 1 FROM @\($0) = t.id)" }.joined(separator: " AND ")
  }
}

extension FileTables {
  private var sql: FileDialect { Self.fileDialect }

  package func change<Value: Sendable>(
    _ statement: FileStatement, thenSelect query: FileStatement, _ decode: @escaping @Sendable (any StoredRow) -> Value
  ) async throws(JobStoreError) -> [Value] {
    try await change([statement])
    return try await select(query, decode)
  }

  package func put(_ chunks: [[UInt8]], for runner: RunnerName) async throws(JobStoreError) {
    let (names, inserts) = insertions(of: chunks)
    let grant = """
      INSERT INTO @file_uploads (hash, runner, touched_at)
      SELECT hash, $2, \(sql.now) FROM @file_chunks WHERE hash IN (\(sql.list)) ORDER BY hash
      ON CONFLICT (hash, runner) DO UPDATE SET touched_at = excluded.touched_at
      """
    try await change(inserts + [FileStatement(grant, .texts(names), .text(runner.rawValue))])
  }

  private func insertions(of chunks: [[UInt8]]) -> (names: [String], statements: [FileStatement]) {
    // One order for all transactions prevents deadlocks.
    let named = chunks.map { (name: Chunk.name(of: $0), data: $0) }.sorted { $0.name < $1.name }
    let insert = "INSERT INTO @file_chunks (hash, data) VALUES ($1, $2) ON CONFLICT DO NOTHING"
    return (named.map(\.name), named.map { FileStatement(insert, .text($0.name), .bytes($0.data)) })
  }

  package func commit(_ set: FileSet) async throws(JobStoreError) -> [String] {
    let (places, runner) = (set.files.places, FileStatement.Value.text(set.runner.rawValue))
    let names = FileStatement.Value.texts(Set(places.map(\.name)).sorted())
    let granted = """
      SELECT hash, CAST(length(data) AS BIGINT) FROM @file_chunks AS c WHERE hash IN (\(sql.list))
        AND (EXISTS (SELECT 1 FROM @file_uploads WHERE hash = c.hash AND runner = $2)
          OR EXISTS (SELECT 1 FROM @file_uses WHERE hash = c.hash AND runner = $2))
      """
    let sizes = try await sizes(FileStatement(granted, names, runner))
    let missing = Set(places.filter { sizes[$0.name] != $0.size }.map(\.name))
    guard missing.isEmpty else { return missing.sorted() }
    try await change(insertion(of: set, chunkNames: names))
    return []
  }

  private func insertion(of set: FileSet, chunkNames: FileStatement.Value) -> [FileStatement] {
    let runner = FileStatement.Value.text(set.runner.rawValue)
    let insert = """
      INSERT INTO @file_sets (id, runner, touched_at, files) VALUES ($1, $2, \(sql.now), $3)
      ON CONFLICT (id) DO UPDATE SET touched_at = excluded.touched_at
      """
    let use = """
      INSERT INTO @file_uses (hash, file_set, runner) SELECT x.*, $2, $3 FROM (\(sql.list)) AS x WHERE TRUE
      ON CONFLICT DO NOTHING
      """
    return [
      FileStatement(insert, .text(set.id), runner, .bytes(set.encoded)),
      FileStatement(use, chunkNames, .text(set.id), runner),
    ]
  }

  package func fileSet(_ id: String) async throws(JobStoreError) -> FileSet? {
    try Self.first(await select(Self.firstSet(where: "id = $1", id), Self.decodeSet))
  }

  package func usedFileSet(after id: String, code: [String]) async throws(JobStoreError) -> FileSet? {
    let query = Self.firstSet(where: "id > $1 AND NOT (\(isUnused(except: code)))", id)
    return try Self.first(await select(query.asSearch, Self.decodeSet))
  }

  private func isUnused(except code: [String]) -> String {
    // An id has only hexadecimal digits and a dot.
    let ids = code.filter(FileSet.isID).map { "'\($0)'" }
    return sql.isUnused + (ids.isEmpty ? "" : " AND t.id NOT IN (\(ids.joined(separator: ", ")))")
  }

  package func retain(_ id: String, of runner: RunnerName) async throws(JobStoreError) -> Bool {
    try await !retain(id, of: runner, selecting: "id") { _ in true }.isEmpty
  }

  package func retainedSet(_ id: String, of runner: RunnerName) async throws(JobStoreError) -> FileSet? {
    try Self.first(await retain(id, of: runner, selecting: "files, runner", Self.decodeSet))
  }

  private func retain<Value: Sendable>(
    _ id: String, of runner: RunnerName, selecting columns: String,
    _ decode: @escaping @Sendable (any StoredRow) -> Value
  ) async throws(JobStoreError) -> [Value] {
    func statement(_ start: String) -> FileStatement {
      FileStatement("\(start) WHERE id = $1 AND runner = $2", .text(id), .text(runner.rawValue))
    }
    let touch = statement("UPDATE @file_sets SET touched_at = \(sql.now)")
    return try await change(touch, thenSelect: statement("SELECT \(columns) FROM @file_sets"), decode)
  }

  package func chunks(_ names: [String], ofSet id: String) async throws(JobStoreError) -> [[UInt8]]? {
    func query(_ column: String) -> FileStatement {
      // PostgreSQL's statistics lack a new set, so a join would read all of the set's rows for each batch.
      let isInSet = "(SELECT count(*) FROM @file_uses WHERE file_set = $2 AND hash = c.hash) > 0"
      let source = "@file_chunks AS c WHERE hash IN (\(sql.list)) AND \(isInSet)"
      return FileStatement("SELECT hash, \(column) FROM \(source)", .texts(names), .text(id))
    }
    guard names.allSatisfy(Chunk.isName) else { return nil }
    if names.count > 1 {
      let sizes = try await sizes(query("CAST(length(data) AS BIGINT)"))
      guard names.reduce(0, { $0 + (sizes[$1] ?? 0) }) <= Chunk.bytes else { return nil }
    }
    let found = Dictionary(uniqueKeysWithValues: try await select(query("data")) { ($0.text(0)!, $0.data(1)!) })
    let chunks = names.compactMap { found[$0] }
    return chunks.count == names.count ? chunks : nil
  }

  package func attach(artifacts id: String, to job: JobID, attempt: Int) async throws(JobStoreError) {
    try await change(attachment(of: id, to: job, attempt: attempt))
  }

  package func attach(artifacts set: FileSet, with chunks: [[UInt8]], to job: JobID, attempt: Int)
    async throws(JobStoreError)
  {
    // A missing chunk violates a foreign key.
    let names = Set(set.files.places.map(\.name)).sorted()
    try await change(
      insertions(of: chunks).statements + insertion(of: set, chunkNames: .texts(names))
        + attachment(of: set.id, to: job, attempt: attempt))
  }

  private func attachment(of id: String, to job: JobID, attempt: Int) -> [FileStatement] {
    let insert = """
      INSERT INTO @artifacts (job, attempt, file_set) SELECT \(sql.jobKey), attempt, $1 FROM @jobs
      WHERE id = $2 AND attempt = $3
      ON CONFLICT (job) DO UPDATE SET attempt = excluded.attempt, file_set = excluded.file_set
      """
    // A running job's upload is complete now. From here on the job alone keeps the files, so deleting it frees them.
    let ofJob = "runner = (SELECT runner FROM @jobs WHERE id = $2 AND attempt = $3 AND status = 2)"
    let releases = [
      "UPDATE @file_sets SET touched_at = 0 WHERE id = $1 AND \(ofJob)",
      "DELETE FROM @file_uploads WHERE hash IN (SELECT hash FROM @file_uses WHERE file_set = $1) AND \(ofJob)",
    ]
    return ([insert] + releases).map { FileStatement($0, .text(id), .text(job.rawValue), .number(attempt)) }
  }

  package func artifacts(of job: JobID, attempt: Int) async throws(JobStoreError) -> String? {
    let query =
      "SELECT file_set FROM @artifacts WHERE job = (SELECT \(sql.jobKey) FROM @jobs WHERE id = $1) AND attempt = $2"
    return try await texts(FileStatement(query, .text(job.rawValue), .number(attempt))).first
  }

  package func deleteUnusedFiles(olderThan time: Duration, except code: [String]) async throws(JobStoreError) {
    let isOld = "touched_at < \(sql.now) - \(time.components.seconds)"
    try await delete(from: "file_sets", by: "id", where: "\(isOld) AND \(isUnused(except: code))", atOnce: 16)
    try await delete(from: "file_uploads", by: "hash", where: isOld, atOnce: 1000)
    try await delete(from: "file_chunks", by: "hash", where: isUnusedChunk, atOnce: 32)
  }

  private var isUnusedChunk: String {
    ["uses", "uploads"].map { "NOT EXISTS (SELECT 1 FROM @file_\($0) WHERE hash = t.hash)" }.joined(separator: " AND ")
  }

  package func discard(_ names: [String], of runner: RunnerName) async throws(JobStoreError) {
    for start in stride(from: 0, to: names.count, by: 32) {
      let part = FileStatement.Value.texts(Array(names[start...].prefix(32)))
      var deletions = [
        FileStatement(
          "DELETE FROM @file_uploads WHERE hash IN (\(sql.list)) AND runner = $2", part, .text(runner.rawValue)),
        FileStatement("DELETE FROM @file_chunks AS t WHERE hash IN (\(sql.list)) AND \(isUnusedChunk)", part),
      ]
      for index in deletions.indices { deletions[index].isDeletion = true }
      try await change(deletions)
    }
  }

  /// Searches on a reader, so that each transaction is short.
  private func delete(from table: String, by key: String, where condition: String, atOnce: Int)
    async throws(JobStoreError)
  {
    let rows = "FROM @\(table) AS t WHERE \(condition) AND \(key)"
    var cursor = ""
    while !Task.isCancelled {
      let keys = try await texts(
        FileStatement("SELECT \(key) \(rows) > $1 ORDER BY \(key) LIMIT \(atOnce)", .text(cursor)).asSearch)
      guard let last = keys.last else { return }
      var deletion = FileStatement("DELETE \(rows) IN (\(sql.list))", .texts(keys))
      deletion.isDeletion = true
      try await change([deletion])
      cursor = last
    }
  }

  private static func firstSet(where condition: String, _ id: String) -> FileStatement {
    FileStatement("SELECT files, runner FROM @file_sets AS t WHERE \(condition) ORDER BY id LIMIT 1", .text(id))
  }

  private static var decodeSet: @Sendable (any StoredRow) -> FileSet? {
    { FileSet(encoded: $0.data(0)!, of: RunnerName(trusted: $0.text(1)!)) }
  }

  private static func first(_ found: [FileSet?]) throws(JobStoreError) -> FileSet? {
    guard let first = found.first else { return nil }
    guard let first else { throw .unavailable("a stored list of files is damaged") }
    return first
  }

  private func texts(_ query: FileStatement) async throws(JobStoreError) -> [String] {
    try await select(query) { $0.text(0)! }
  }

  private func sizes(_ query: FileStatement) async throws(JobStoreError) -> [String: Int] {
    Dictionary(uniqueKeysWithValues: try await select(query) { ($0.text(0)!, Int($0.int(1)!)) })
  }
}

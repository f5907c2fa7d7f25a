import EventLoop
import JobModel

/// Rewrites the tables that grow with jobs, so that their unused space returns to the file system.
struct PostgresCompaction {
  let connection: PostgresConnection
  let loop: EventLoop

  /// VACUUM passes over rows that an open transaction can still see, and over pages that are in use.
  private static let vacuumPatience = Duration.seconds(10)

  func run() async throws -> (before: Int, after: Int) {
    await SessionSettings.migration.apply(to: connection)
    // While a rewrite waits for its lock, the nodes wait behind it.
    try await execute("SET lock_timeout = '5s'")
    // VACUUM only warns about a table that it skips.
    guard try await number("SELECT count(*) FROM \(TableSizes.tables) AND NOT pg_has_role(relowner, 'USAGE')") == 0
    else {
      throw PostgresJobStoreError(description: "only the owner of the tables can compact them")
    }
    try await execute(VacuumReserve.release)
    let before = try await number(TableSizes.query.sql)
    var needs: [(table: String, bytes: Int)] = []
    await freeEnds()
    for table in VacuumReserve.tables { needs.append((table, try await neededRoom(for: table))) }
    // Each table makes room for the next.
    for (table, bytes) in needs.sorted(by: { $0.bytes < $1.bytes }) {
      try await requireRoom(bytes, for: table)
      try await execute("VACUUM (FULL, ANALYZE) \(table)")
    }
    return (before, try await number(TableSizes.query.sql))
  }

  /// Frees the empty pages at the tables' ends, without a copy. It can fail on a full disk, which `requireRoom` reports.
  private func freeEnds() async {
    for table in VacuumReserve.tables { _ = try? await execute("VACUUM \(table)") }
  }

  private func requireRoom(_ bytes: Int, for table: String) async throws {
    let deadline = ContinuousClock.now + Self.vacuumPatience
    while try await !hasRoom(bytes) {
      guard .now < deadline else {
        throw PostgresJobStoreError(
          description: "\(table) needs \(sizeText(bytes)) of free space on the server; delete jobs or other files first"
        )
      }
      try await loop.sleep(for: .seconds(1))
      await freeEnds()
    }
  }

  /// Estimates the size of a table's copy with its indexes, and of the WAL for writing it.
  private func neededRoom(for table: String) async throws -> Int {
    let columns = """
      SELECT string_agg(format('coalesce(pg_column_size(%I), 0)', attname), ' + ') FROM pg_attribute
      WHERE attrelid = '\(table)'::regclass AND attnum > 0 AND NOT attisdropped
      """
    let row = try await execute(columns).first?.text(0) ?? "0"
    let copy = try await number("SELECT sum(400::bigint + \(row))::bigint FROM \(table)")
    // Even an empty table takes pages for its indexes and in the catalog.
    return max(copy + min(copy, 1 << 30), 64 << 10)
  }

  /// SQL cannot report free space, so this takes it for a moment, with a table that writes no WAL.
  private func hasRoom(_ bytes: Int) async throws -> Bool {
    let trial = "CREATE UNLOGGED TABLE hero_room AS \(VacuumReserve.filler(bytes: bytes))"
    let answer = await connection.run([.begin, Statement(sql: trial), Statement(sql: "ROLLBACK")], within: nil)
    guard case .failure(let error) = answer else { return true }
    guard error.isDiskFull else { throw error }
    return false
  }

  @discardableResult
  private func execute(_ sql: String) async throws -> QueryResult {
    try await connection.run([Statement(sql: sql)], within: nil).get()[0]
  }

  private func number(_ sql: String) async throws -> Int { Int(try await execute(sql).first?.int(0) ?? 0) }
}

extension PostgresJobStore {
  /// Compacts the tables on a connection of its own, and returns their sizes in bytes.
  package func compact() async throws -> (before: Int, after: Int) {
    let connection = try await options.connect(on: loop)
    defer { connection.close() }
    return try await PostgresCompaction(connection: connection, loop: loop).run()
  }
}

import ExactText
import Gossip
import JobModel

// Keys, schedules and settings. Each write increments `hero_store.revision` and holds that row's lock until it commits.
// Revisions therefore become visible in order, and a reader that resumes from one misses nothing.

extension PostgresJobStore: RecordDatabase {
  package func exchange(
    _ records: [Record], deleting expired: [Record], since position: RecordChanges.Position?
  ) async throws(JobStoreError) -> RecordChanges {
    let server = pool.statistics.serverChanges
    if let position, position.server == server {
      let query = Self.recordChanges(after: position.revision)
      let results =
        records.isEmpty && expired.isEmpty
        ? try await pool.read([query])
        : try await committer.write(Self.recordWrites(records, expired, position) + [query])
      let changes = try Self.changes(results.last!, after: position, server: server, isComplete: false)
      if changes.position.revision >= position.revision { return changes }
    }
    let all = try await pool.read([Self.recordChanges(after: 0)], within: SessionSettings.readTimeout)[0]
    return try Self.changes(all, after: position, server: server, isComplete: true)
  }

  /// All records, including tombstones, sorted by kind and name.
  package func allRecords() async throws(JobStoreError) -> [Record] {
    try await exchange([], deleting: [], since: nil).records.sorted { $0.subject < $1.subject }
  }

  /// Stores the records that override the stored ones. Running nodes learn of them by polling.
  package func mergeRecords(_ records: [Record], rules: RecordRules) async throws(JobStoreError) {
    var missing = Dictionary(records.map { ($0.subject, $0) }) { rules.prefers($1, to: $0) ? $1 : $0 }
    var position: RecordChanges.Position?
    while let batch = Record.batches(Array(missing.values)).first {
      let changes = try await exchange(batch, deleting: [], since: position)
      for row in changes.records {
        if let record = missing[row.subject], !rules.prefers(record, to: row) { missing[row.subject] = nil }
      }
      position = changes.position
    }
  }

  private static func recordChanges(after revision: Int64) -> Statement {
    Statement(
      sql: """
        SELECT s.identity, s.revision, r.kind, r.name, r.version, r.author, r.is_removed, r.body
        FROM hero_store AS s LEFT JOIN hero_records AS r ON r.revision > $1 WHERE s.id = 1
        """, parameters: [.int(revision)])
  }

  private static func recordWrites(
    _ records: [Record], _ expired: [Record], _ position: RecordChanges.Position
  ) -> [Statement] {
    func keys(_ records: [Record]) -> [Parameter] {
      [
        .ints(records.map { Int64($0.kind.rawValue) }), .datas(records.map { Array($0.name.rawValue.utf8) }),
        .ints(records.map { Int64(clamping: $0.version) }),
      ]
    }
    let lock = Statement(sql: "UPDATE hero_store SET revision = revision + 1 WHERE id = 1")
    let delete = Statement(
      sql: """
        DELETE FROM hero_records
        WHERE (kind, name, version) IN (SELECT * FROM unnest($1::bigint[], $2::bytea[], $3::bigint[]))
        """, parameters: keys(expired))
    let values: [Parameter] = [
      .texts(records.map { $0.author.rawValue }), .bools(records.map { $0.isRemoved }), .datas(records.map { $0.body }),
      .text(position.store), .int(position.revision),
    ]
    let write = Statement(
      sql: """
        INSERT INTO hero_records (kind, name, version, author, is_removed, body, revision)
        SELECT x.*, s.revision FROM hero_store AS s,
          unnest($1::bigint[], $2::bytea[], $3::bigint[], $4::text[], $5::boolean[], $6::bytea[])
          AS x(kind, name, version, author, is_removed, body)
        WHERE s.id = 1 AND s.identity = $7
        ON CONFLICT (kind, name) DO UPDATE SET version = excluded.version, author = excluded.author,
          is_removed = excluded.is_removed, body = excluded.body, revision = excluded.revision
        WHERE hero_records.revision <= $8
        """, parameters: keys(records) + values)
    return expired.isEmpty ? [lock, write] : [lock, delete, write]
  }

  private static func changes(
    _ result: QueryResult, after position: RecordChanges.Position?, server: Int, isComplete: Bool
  ) throws(JobStoreError) -> RecordChanges {
    guard let head = result.first, let store = head.text(0) else {
      throw .unavailable("the table hero_store is empty; restore it from the same backup as the other tables")
    }
    guard store == position?.store ?? store else {
      throw .unavailable("the database is not the one with which this node started; restart the node")
    }
    var records: [Record] = []
    for row in result.rows where row.int(2) != nil {
      let (name, author, body) = (row.text(3)!, row.text(5)!, row.data(7)!)
      guard let kind = UInt8(exactly: row.int(2)!), let version = UInt64(exactly: row.int(4)!),
        [name, author].allSatisfy({ (1...Record.maximumNameBytes).contains($0.utf8.count) }),
        body.count <= Record.maximumLargeBodyBytes
      else { throw .unavailable("the table hero_records has an invalid row of kind \(row.int(2)!)") }
      records.append(
        Record(
          kind: RecordKind(rawValue: kind), name: ExactText(name), version: version, author: MemberName(author),
          isRemoved: row.bool(6)!, body: body))
    }
    return RecordChanges(
      records: records, position: .init(store: store, server: server, revision: head.int(1)!), isComplete: isComplete)
  }
}

import JobModel
import JobStoreSupport

extension PostgresJobStore: FileTables {
  package static let fileDialect = FileDialect(
    now: "CAST(extract(epoch FROM now()) AS BIGINT)", list: "SELECT unnest($1)", jobKey: "id", jobTables: ["jobs"])

  package func select<Value: Sendable>(_ query: FileStatement, _ decode: @escaping @Sendable (any StoredRow) -> Value)
    async throws(JobStoreError) -> [Value]
  {
    let statements = [Statement(query)]
    let results =
      query.isSearch
      ? try await pool.read(statements, within: SessionSettings.readTimeout) : try await pool.read(statements)
    return results[0].rows.map { decode($0) }
  }

  package func change(_ statements: [FileStatement]) async throws(JobStoreError) {
    if statements.count == 1, statements[0].isDeletion, reserve.wasFull {
      _ = try await retention.run(deletion: Statement(statements[0]))
      return
    }
    try await sharedWrites.write(statements.map { Statement($0) })
  }

  package func change<Value: Sendable>(
    _ statement: FileStatement, thenSelect query: FileStatement, _ decode: @escaping @Sendable (any StoredRow) -> Value
  ) async throws(JobStoreError) -> [Value] {
    try await sharedWrites.write([Statement(statement), Statement(query)])[1].rows.map { decode($0) }
  }
}

extension Statement {
  fileprivate init(_ statement: FileStatement) {
    let parameters: [Parameter] = statement.values.map { value in
      switch value {
      case .text(let text): .text(text)
      case .texts(let texts): .texts(texts)
      case .bytes(let bytes): .data(bytes)
      case .number(let number): .int(Int64(number))
      }
    }
    self.init(sql: statement.sql.split { $0 == "@" }.joined(separator: "hero_"), parameters: parameters)
  }
}

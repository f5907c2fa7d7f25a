import JobModel
import JobStoreSupport

extension SQLiteJobStore: FileTables {
  package static let fileDialect = FileDialect(
    now: "CAST(strftime('%s', 'now') AS INTEGER)", list: "SELECT value FROM json_each($1)", jobKey: "seq",
    jobTables: ["jobs", "incoming"])

  package func select<Value: Sendable>(_ query: FileStatement, _ decode: @escaping @Sendable (any StoredRow) -> Value)
    async throws(JobStoreError) -> [Value]
  {
    try await connections.reading { try $0.fetch(query.text, query.bound) { decode($0) } }
  }

  package func change(_ statements: [FileStatement]) async throws(JobStoreError) {
    try await writeUncached(for: statements.allSatisfy(\.isDeletion) ? .deletion : .files) {
      for statement in statements { try $0.run(statement.text, statement.bound) }
    }
  }
}

extension FileStatement {
  fileprivate var text: String { String(sql.filter { $0 != "@" }.map { $0 == "$" ? "?" : $0 }) }

  fileprivate var bound: [BoundValue] {
    values.map { value in
      switch value {
      case .text(let text): .text(text)
      // Lists hold only hashes, which need no escapes.
      case .texts(let hashes): .text("[\(hashes.map { "\"\($0)\"" }.joined(separator: ","))]")
      case .bytes(let bytes): .blob(bytes)
      case .number(let number): .integer(Int64(number))
      }
    }
  }
}

import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct QueryResultTests {
  @Test func `binary columns are decoded, and NULL differs from empty text`() async throws {
    try await StoreFixture.onStore { store in
      let query = Statement(sql: "SELECT -2::bigint, 1.5::float8, to_timestamp(3), ''::text, NULL::text")
      let row = try await store.pool.read([query], within: .seconds(30))[0].first!
      #expect([row.int(0), row.time(2)] == [-2, 3000])
      #expect(row.double(1) == 1.5)
      #expect([row.text(3), row.text(4)] == ["", nil])
    }
  }
}

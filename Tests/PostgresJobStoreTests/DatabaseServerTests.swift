import Testing

@testable import PostgresJobStore

struct DatabaseServerTests {
  @Test func `servers differ only if both report a start time and the times differ`() {
    func server(_ name: String, _ started: Int64?) -> DatabaseServer {
      DatabaseServer(name: name, started: started, session: nil, isReadOnly: false)
    }
    let others = [server("a", 2), server("b", 1), server("b", nil), nil]
    #expect(others.map(server("a", 1).differs) == [true, false, false, false])
  }
}

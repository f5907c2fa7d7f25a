import JobStoreConformance
import PostgresServer
import Testing

@testable import PostgresJobStore

@Suite("A connection that has ended", .timeLimit(.minutes(10)))
struct PostgresConnectionTests {
  /// A server may end while a fresh connection is still asked who it is to.
  @Test("still says where it was made, and is an error to whoever asks it, not the end of the program")
  func ended() async throws {
    let url = try await PostgresServer.aside { try PostgresServer.shared.get().makeDatabase() }
    try await StoreFixture.with(url: url) { fixture in
      let connection = try await PostgresConnection.open({ fixture.url }, defaults: [], on: fixture.loop)
      await Task(executorPreference: fixture.loop) {
        let (place, session) = (connection.hostAndPort, connection.announcedBackendPID)
        #expect(place.hasPrefix("127.0.0.1:") && session > 0)
        #expect(connection.parameter("server_encoding") == "UTF8")
        connection.fail("the server has ended")
        #expect(connection.hostAndPort == place && connection.announcedBackendPID == session)
        #expect(connection.parameter("server_encoding") == nil)
        await #expect(throws: PostgresError.self) { try await DatabaseServer.ask(connection) }
      }.value
    }
  }
}

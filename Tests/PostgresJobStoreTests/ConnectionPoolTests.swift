import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite("ConnectionPool", .timeLimit(.minutes(10)))
struct ConnectionPoolTests {
  @Test(
    "a listing fails when the server stops answering, without waiting for its own timeout", arguments: [true, false])
  func silentServer(hasReaders: Bool) async throws {
    let server = try PostgresServer.shared.get()
    try await StoreFixture.with { fixture in
      let proxy = try await CuttingProxy.open(to: server.port, on: fixture.loop)
      var options = fixture.options()
      options.url = fixture.url.replacing(":\(server.port)/", with: ":\(await proxy.port())/")
      let store = try await fixture.open(options)
      if !hasReaders { await store.disconnectReaders() }
      await proxy.freeze()
      await expect(.unavailable("the database is not available: the server is not responding")) {
        _ = try await store.query(JobQuery())
      }
      await proxy.close()
    }
  }
}

extension PostgresJobStore {
  /// Leaves reads to the writer's connection, as a server that is out of connections does.
  fileprivate func disconnectReaders() { for reader in pool.readers { reader.end() } }
}

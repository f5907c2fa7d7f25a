import EventLoop
import JobModel
import PostgresServer
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct PeerLeaseMonitorTests {
  @Test("a lease is ended only if it was not renewed since it was read, and only once")
  func conditionalEnd() async throws {
    try await StoreFixture.with { fixture in
      let a = try await fixture.openWithLongLease(node: "a")
      let b = try await fixture.openWithLongLease(node: "b")
      let read = try #require(try await b.peerLeases().first)
      #expect(read.session == a.session && read.node == NodeName(trusted: "a") && read.length == .seconds(3600))
      await a.renew()
      #expect(try await b.end([NodeLease(read)]) == [])
      let present = try #require(try await b.peerLeases().first)
      #expect(present.beat != read.beat)
      let lease = NodeLease(present)
      #expect(try await b.end([lease]) == [lease])
      #expect(try await b.end([lease]) == [])
      #expect(try await b.peerLeases() == [])
      // Its process hears of it when it renews, and has another beat then.
      #expect(await a.leaseLoss() == nil)
      await a.renew()
      #expect(await a.leaseLoss() == nil)
      #expect(try await b.peerLeases().map(\.session) == [a.session])
      #expect(try await b.end([lease]) == [])
    }
  }

  @Test("a lease is ended on the connection on which it was read, whichever server the writes go to by then")
  func endWhereRead() async throws {
    try await StoreFixture.with { fixture in
      let a = try await fixture.openWithLongLease(node: "a")
      let b = try await fixture.openWithLongLease(node: "b")
      let database = String(fixture.url.split(separator: "/").last!)
      try PostgresServer.shared.get().sql(
        """
        CREATE TABLE endings (session BIGINT);
        CREATE FUNCTION note_end() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          INSERT INTO endings VALUES (pg_backend_pid());
          RETURN NULL;
        END $$;
        CREATE TRIGGER note_end AFTER UPDATE ON hero_nodes FOR EACH ROW WHEN (NEW.is_over) EXECUTE FUNCTION note_end();
        """, database: database)
      let lease = NodeLease(try #require(try await b.peerLeases().first))
      #expect(lease.session == a.session)
      #expect(try await b.end([lease]) == [lease])
      let reader = await Task(executorPreference: fixture.loop) { await b.controlConnector.connection?.server?.session }
        .value
      let writer = try PostgresServer.shared.get().sql("SELECT session FROM endings", database: database)
      #expect(writer == reader.map { "\($0)" })
    }
  }
}

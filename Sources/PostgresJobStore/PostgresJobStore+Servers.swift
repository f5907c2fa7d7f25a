import EventLoop
import Logging
import Supervisor

// Keeps all of a node's connections on the server that accepts its writes. PostgreSQL tells a session when its server
// becomes read-only (`PostgresConnection.refusesWrites`); this file detects that the writer has moved to another
// server.

extension PostgresJobStore {
  /// Applies the session settings to a new connection and identifies its server.
  func meet(_ connection: PostgresConnection, as settings: SessionSettings) async -> PostgresError? {
    await settings.apply(to: connection)
    do throws(PostgresError) { connection.server = try await DatabaseServer.ask(connection) } catch { return error }
    return nil
  }

  /// Sets up a reader or control connection. Returns an error if it leads to a different server than the writer's.
  func join(_ connection: PostgresConnection, as settings: SessionSettings) async -> PostgresError? {
    if let error = await meet(connection, as: settings) { return error }
    guard let server = connection.server else { return nil }
    // A read-only process (an export) may use a standby.
    if server.isReadOnly, isWriting { return .refused(state: "25006", message: "\(server.name) takes no writes") }
    guard let writer = writerLine.connection, server.differs(from: writer.server) else { return nil }
    // One of the two servers is stale. Assume that it is the writer's if that no longer responds.
    if case .failure(let error) = await writer.run([Statement(sql: "SELECT 1")], within: .seconds(1)) {
      leave(writer, because: error)
    }
    guard writerLine.connection != nil else { return nil }
    return .notConnected("\(server.name) is another server than \(writer.server?.name ?? "") that takes the writes")
  }

  /// Reconnects every line that leads to a different server than the writer's. Called after each new connection.
  func gather() {
    guard let server = writerLine.connection?.server else { return }
    if server.differs(from: lastServer) {
      statistics.serverChanges += 1
      logger.notice(
        "the database is another server, or was restarted",
        metadata: ["server": "\(server.name)", "before": "\(lastServer?.name ?? "")"])
    }
    lastServer = server
    for line in followers {
      guard let connection = line.connection, connection.server?.differs(from: server) == true else { continue }
      line.replace(connection, because: .lost("the writes go to another server"))
    }
  }

  /// Replaces the writer connection, possibly with one to another server. If the server has become read-only, replaces
  /// the other connections too, to avoid stale reads.
  func leave(_ connection: PostgresConnection, because error: PostgresError) {
    writerLine.replace(connection, because: error)
    guard error.state == "25006" else { return }
    for line in followers {
      if let other = line.connection { line.replace(other, because: error) }
    }
  }

  /// Periodically fails unresponsive connections whose server session is gone or idle, since they will never respond. A
  /// connection that waits for a lock or a standby is kept, because dropping it would orphan its session.
  func watchSilence() async {
    while (try? await loop.sleep(for: .seconds(5))) != nil {
      for line in [writerLine!] + readers {
        guard let connection = line.connection, let since = connection.busySince,
          since.duration(to: .now) > .seconds(10)
        else { continue }
        if let session = connection.server?.session {
          let query = Statement(
            sql: "SELECT 1 FROM pg_stat_activity WHERE pid = $1 AND state IS DISTINCT FROM 'idle'",
            parameters: [.int(session)])
          guard let asked = followers.compactMap(\.connection).first(where: { $0.busySince == nil }),
            case .success(let results) = await asked.run([query], within: .seconds(3)), results[0].count == 0
          else { continue }
        } else if since.duration(to: .now) < .seconds(60) {
          continue
        }
        if connection.busySince == since { connection.fail("its session at the server is gone") }
      }
    }
  }

  /// The control and reader lines.
  private var followers: [ConnectionLine] { [controlLine].compactMap(\.self) + readers }

  private var isWriting: Bool { if case .none = lease.state { false } else { true } }
}

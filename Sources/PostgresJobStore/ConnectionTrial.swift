import EventLoop

/// Holds connections, to find out whether the server, the role and any pooler have room for them all at once.
package actor ConnectionTrial {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var connections: [PostgresConnection] = []

  package init(on loop: EventLoop) { self.loop = loop }

  /// Opens connections until `count` are open. Make one call at a time, and `close` afterwards.
  /// - Returns: why one could not be opened; `nil` if all are.
  package func open(_ count: Int, _ options: PostgresJobStore.Options) async -> String? {
    do throws(PostgresError) {
      while connections.count < count {
        let connection = try await connect(options)
        connections.append(connection)
        // A pooler accepts the connection, and makes the first query wait for a server's.
        _ = try await connection.run([Statement(sql: "SELECT 1")], within: .seconds(5)).get()
      }
      return nil
    } catch {
      return error.isUnanswered ? "a connection got no response, as when a pooler is full" : "\(error)"
    }
  }

  /// The server counts a connection that has just been closed until its process has exited.
  private func connect(_ options: PostgresJobStore.Options) async throws(PostgresError) -> PostgresConnection {
    let deadline = ContinuousClock.now + .seconds(2)
    while true {
      do throws(PostgresError) { return try await options.connect(on: loop) } catch {
        guard error.isOutOfConnections, deadline > .now, (try? await loop.sleep(for: .milliseconds(100))) != nil
        else { throw error }
      }
    }
  }

  package func close() { for connection in exchange(&connections, with: []) { connection.close() } }
}

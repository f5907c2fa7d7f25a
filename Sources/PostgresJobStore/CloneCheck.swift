import EventLoop
import JobModel
import Logging

/// Refuses a node whose data directory is a copy of a running node's, before it changes anything.
///
/// A lease with this node's identity from another `DirectorySite` is the original's, or was left by a crash before the
/// machine rebooted. Only the former is renewed. A session that has noted its own stop needs no such proof.
struct CloneCheck {
  let connection: PostgresConnection
  let options: PostgresJobStore.Options
  let site: DirectorySite
  let logger: Logger

  /// Returns once every such lease has run out, and throws if one is renewed.
  func run() async throws {
    var seen: [Int64: (beat: Int64, end: ContinuousClock.Instant)] = [:]
    var seesSessions = true
    while true {
      let asked = ContinuousClock.now
      guard let result = try await read(seesSessions: &seesSessions) else { return }
      var isHeld = false
      for row in result.rows where row.int(0) != options.stoppedSession {
        let (session, beat) = (row.int(0)!, row.int(1)!)
        let first = seen[session] ?? (beat: beat, end: ContinuousClock.now + .seconds(row.double(2)!))
        guard beat == first.beat else {
          let address = row.text(4).map { " at \($0)" } ?? ""
          throw PostgresJobStoreError(
            description: "the data directory is a copy of that of node \(row.text(3)!), which is running\(address)",
            remedy: "join the cluster with an empty data directory and another name")
        }
        // An older release names no site. Waiting for its lease would delay an upgrade after a crash.
        if first.end <= asked || !DirectorySite.isNamed(by: session) && row.int(5) == 0 { continue }
        isHeld = true
        if seen.updateValue(first, forKey: session) == nil {
          let seconds = Int(row.double(2)!.rounded(.up))
          logger.notice(
            "another process had this data directory's identity; waiting for its lease to expire",
            metadata: ["seconds": "\(seconds)"])
          let end = Timestamp(milliseconds: Timestamp.now.milliseconds + Int64(seconds) * 1000)
          options.onWait("did not stop cleanly, and waits \(seconds) s, until \(end), for its former lease to expire")
        }
      }
      guard isHeld else { return }
      guard (try? await connection.loop.sleep(for: .milliseconds(100))) != nil else {
        throw PostgresError.notConnected("the start was cancelled")
      }
    }
  }

  /// - Parameter seesSessions: whether the role may read `pg_stat_activity`. If not, every node counts as connected.
  /// - Returns: `nil` for an empty database, or one with the first schema.
  private func read(seesSessions: inout Bool) async throws(PostgresError) -> QueryResult? {
    let sessions = """
      SELECT count(*) FROM pg_stat_activity AS a WHERE a.datname = current_database()
        AND a.application_name = left('hero-supervisor ' || n.name, 63) AND a.pid <> pg_backend_pid()
      """
    let query = Statement(
      sql: """
        SELECT session, beat, length, name, address, (\(seesSessions ? sessions : "SELECT 1::bigint"))
        FROM hero_nodes AS n WHERE instance = $1 AND NOT is_over AND (session >> 32) <> $2
        """, parameters: [.text(options.instance), .int(site.prefix)])
    switch await connection.run([query]) {
    case .success(let results): return results[0]
    case .failure(let error) where error.isMissingTableOrColumn: return nil
    case .failure(let error) where seesSessions && error.state == SQLState.insufficientPrivilege:
      seesSessions = false
      return try await read(seesSessions: &seesSessions)
    case .failure(let error): throw error
    }
  }
}

import JobModel

/// Reads and ends the leases of other processes, on the control connection.
final class PeerLeaseMonitor {
  private let context: StoreContext
  private let pool: ConnectionPool
  private var leaseWatch = LeaseWatch()
  /// How many other processes had a lease at the last read.
  private(set) var count = 0
  /// Hundreds of services may ask at once, and renewals must not wait behind a query for each.
  private var reads: Gatherer<Never, Void, [PeerLease]>!

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
    reads = Gatherer(context) { [unowned self] (requests: [Void]) async throws(BatchFailure) in
      do throws(JobStoreError) { return Array(repeating: try await query(), count: requests.count) } catch {
        throw BatchFailure(error: error, scope: .all)
      }
    }
  }

  /// Marks a lease that was ended after its holder had reported that it killed its jobs. No renewal writes this value.
  static let surrenderedBeat = -2

  func controlConnected() { leaseWatch.connected(at: .now) }

  func noteOwnRenewal(sent: ContinuousClock.Instant) { leaseWatch.noteOwnRenewal(sent: sent, now: .now) }

  func read() async throws(JobStoreError) -> [PeerLease] { try await reads.submit(()) }

  private func query() async throws(JobStoreError) -> [PeerLease] {
    guard let connection = pool.control.connection else { throw .database(pool.control.outage) }
    let query = Statement(
      name: "leases",
      sql: "SELECT session, name, beat, length FROM hero_nodes WHERE NOT is_over AND session <> $1",
      parameters: [.int(context.session)])
    let rows = try await run([query], on: connection)[0].rows.map(LeaseWatch.Row.init)
    // Discard rows that were read on a connection that has since ended.
    guard pool.control.connection === connection else { throw .database(.notConnected("not connected")) }
    count = rows.count
    return leaseWatch.saw(rows, now: .now)
  }

  /// Ends the leases, except those renewed since they were read, and returns the ones that it ended.
  func end(_ leases: [NodeLease]) async throws(JobStoreError) -> [NodeLease] {
    guard pool.schema.isWritable else { throw pool.schemaMismatch }
    // Use the connection that read the leases. Another may lead to a promoted standby that missed the last renewals,
    // where an active lease still has the beat that was read here long ago.
    guard let connection = pool.control.connection else { throw .database(pool.control.outage) }
    let leases = leases.filter { $0.asRead.map { $0.connection == leaseWatch.connection } ?? true }
    // As a parameter, a beat of -1 ends the lease unconditionally.
    let end = Statement(
      sql: """
        UPDATE hero_nodes AS n SET is_over = true, beat = CASE WHEN x.is_surrendered THEN \(Self.surrenderedBeat) ELSE n.beat END
        FROM unnest($1::bigint[], $2::bigint[], $3::boolean[]) AS x(session, beat, is_surrendered)
        WHERE n.session = x.session AND NOT n.is_over AND (x.beat < 0 OR n.beat = x.beat) RETURNING n.session
        """,
      parameters: [
        .ints(leases.map(\.session)), .ints(leases.map { $0.asRead?.beat ?? -1 }), .bools(leases.map(\.isSurrendered)),
      ])
    let ended = Set(try await run([.begin, .localCommit, end, .commit], on: connection)[2].rows.map { $0.int(0)! })
    return leases.filter { ended.contains($0.session) }
  }

  /// Assigns a process's runners to session 0 under the same conditions as `end`, and returns their number.
  func releaseRunners(of lease: PeerLease) async throws(JobStoreError) -> Int {
    guard pool.schema.isWritable else { throw pool.schemaMismatch }
    guard let connection = pool.control.connection, lease.connection == leaseWatch.connection else { return 0 }
    let release = Statement(
      sql: """
        UPDATE hero_runners SET session = 0 WHERE session = $1
          AND EXISTS (SELECT 1 FROM hero_nodes WHERE session = $1 AND beat = $2)
          AND name = ANY(ARRAY(SELECT name FROM hero_runners WHERE session = $1 ORDER BY name FOR UPDATE))
        """, parameters: [.int(lease.session), .int(lease.beat)])
    return try await run([release], on: connection)[0].affected
  }

  private func run(_ queries: [Statement], on connection: PostgresConnection) async throws(JobStoreError)
    -> [QueryResult]
  {
    try await connection.run(queries, within: ConnectionPool.timeout).mapError { JobStoreError.database($0) }.get()
  }
}

extension LeaseWatch.Row {
  /// Reads the columns `session`, `name`, `beat` and `length`.
  init(_ row: QueryResult.Row) {
    self.init(session: row.int(0)!, node: row.name(1), beat: row.int(2)!, length: .seconds(row.double(3)!))
  }
}

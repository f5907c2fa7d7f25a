import EventLoop
import JobModel
import Logging

/// Acquires, renews and releases the lease of this process.
///
/// The lease is a row of `hero_nodes`. No other process starts this one's running jobs again until the row is
/// marked `is_over`; `PeerLease` defines who may mark it. This process measures the lease on its own clock from the
/// moment it sends a renewal, and stops a fifth of the lease early, so its jobs are dead before another node may start
/// them. A lost lease can be regained: the process then still owns each runner that no other node took meanwhile.
/// docs/internals/decisions/0016 explains why leases do not use the database's clock.
final class LeaseKeeper {
  var onEvent: (SharedStoreEvent) -> Void = { _ in }
  var onRenewal: (_ sent: ContinuousClock.Instant) -> Void = { _ in }

  /// Whether `release` leaves the row in place.
  var outlastsProcess = false

  private let context: StoreContext
  private let pool: ConnectionPool
  private let time: StoreTime
  private var lease: Lease
  private var expiry: Timer?
  /// The number of renewals in flight.
  private var renewals = 0
  private let renewalEnded: Waiters
  /// The address at which peers reach this node; `nil` until it has joined.
  private var address: String?
  private var hasLastRenewalFailed = false
  /// The leases of other processes with this node's identity, while they keep this one from inserting its row.
  private var rivals = LeaseWatch()

  init(_ context: StoreContext, pool: ConnectionPool, time: StoreTime) {
    self.context = context
    self.pool = pool
    self.time = time
    lease = Lease(length: context.options.lease)
    renewalEnded = Waiters(on: context.loop)
  }

  /// Whether the lease is held or lost, as opposed to never requested or released.
  var hasBegun: Bool { if case .none = lease.state { false } else { true } }
  /// For how long this process may still work; `nil` without a lease.
  var remaining: Duration? { if case .held(let until) = lease.state { until - .now } else { nil } }

  /// Remembers the node's address, in case the lease's row must be inserted again.
  func noteJoined(at address: String) { self.address = address }

  /// Acquires the lease and connects the writer.
  /// - Parameter jobs: those that pass from the previous run's lease to this one, so that no peer requeues them.
  func begin(keeping jobs: [JobID]) async throws(JobStoreError) {
    guard pool.schema.isWritable else { return loseToNewerSchema() }
    let begun = ContinuousClock.now
    // Delete the leases of this node's earlier runs (same `instance`), and all ended leases that are not locked. Ended
    // leases are safe to delete: a process that resumes inserts its row again.
    let deleteStale = Statement(
      sql: """
        DELETE FROM hero_nodes WHERE instance = $1 AND session <> $2
          OR session IN (SELECT session FROM hero_nodes WHERE is_over FOR UPDATE SKIP LOCKED)
        """, parameters: [.text(context.options.instance), .int(context.session)])
    let keep = Statement(
      sql: """
        UPDATE hero_jobs AS j SET session = $2 WHERE j.id = ANY($3::text[]) AND \(SQL.status) = 2 AND j.lease IS NULL
          AND j.session IN (SELECT session FROM hero_nodes WHERE instance = $1)
        """, parameters: [.text(context.options.instance), .int(context.session), .texts(jobs.map(\.rawValue))])
    let statements = [.begin] + (jobs.isEmpty ? [] : [keep]) + [deleteStale, insertLease, .commit]
    let deadline = begun + .seconds(10)
    while true {
      let connection = await pool.ready([pool.control], until: deadline)?.connection
      let answer = await connection?.run(statements, within: .seconds(5))
      if case .success(let results)? = answer {
        noteTime(results[statements.count - 2])
        break
      }
      var outage = pool.control.outage ?? .notConnected("not connected")
      if case .failure(let error) = answer { outage = error }
      // Retry after a lock conflict too: a transaction of this node's previous process may still be running on the
      // server, and hold a lock on the row of its lease.
      guard ContinuousClock.now < deadline, outage.isOutage || outage.isConflict || outage.isShortage else {
        throw .database(outage)
      }
      try? await context.loop.sleep(for: .milliseconds(100))
    }
    renewed(begun)
    if !hasBegun { lose("the database granted the lease too late for it to be used") }
    pool.writer.start()
    context.spawnBackground { await self.renewPeriodically() }
    // The first write must not be refused because the connection is just being made.
    await pool.waitForWriter(atMost: .seconds(10) - begun.duration(to: .now))
  }

  /// A new value for the column `beat`, whose change shows other nodes that the lease was renewed.
  ///
  /// It is random because a counter could repeat a value after a failover to a server that missed the last renewal.
  private static var newBeat: Parameter { .int(beatMarker << 32 | Int64(UInt32.random(in: 0 ... .max))) }

  /// The upper half of a beat. It shows that this process honours `RecordedRenewals`; 0.4.0 chose all bits at random.
  /// It is positive because `PeerLeaseMonitor.end`, also that of 0.4.0, does not compare a negative beat.
  static let beatMarker: Int64 = 0x4865_726F

  private var insertLease: Statement {
    Statement(
      sql: """
        INSERT INTO hero_nodes (session, name, instance, address, writer, length, beat)
        VALUES ($1, $2, $3, $4, $5, $6, $7)
        ON CONFLICT (session) DO UPDATE SET length = $6, beat = $7, is_over = false RETURNING now()
        """,
      parameters: [
        .int(context.session), .text(context.options.node.rawValue), .text(context.options.instance), .text(address),
        .int(pool.writerIdentity.number),
        .double(context.options.lease / .seconds(1)), Self.newBeat,
      ])
  }

  /// Updates `time` from a result whose first column is the database's `now()`.
  private func noteTime(_ answer: QueryResult) {
    if let now = answer.first?.time(0) { time.set(Timestamp(milliseconds: now)) }
  }

  private func renewPeriodically() async {
    // The time since the last renewal is missing from the outage that the lease survives.
    let pause = min(context.options.lease / 3, PeerLease.longestRenewalInterval)
    let pauseAfterFailure = min(context.options.lease / 15, .seconds(1))
    var next = pause
    await context.loop.repeating(every: next) {
      // The lease counts from the request, so a slow response must not delay the next one.
      let due = ContinuousClock.now + pause
      next = await renew() ? max(due - .now, pauseAfterFailure) : pauseAfterFailure
    }
  }

  /// The control connection, or any other that is free.
  /// - Parameter tried: connectors that have failed just now.
  private func freeConnector(besides tried: [Connector] = []) -> Connector? {
    ([pool.control!] + pool.readers + [pool.writer!]).first { connector in
      guard let connection = connector.connection, !tried.contains(where: { $0 === connector }) else { return false }
      return connector === pool.control || connection.busySince == nil
    }
  }

  /// Renews the lease, trying each connection in turn until one responds.
  /// - Returns: `true` if it was renewed or there is nothing to renew; `false` if the caller should retry soon.
  @discardableResult
  func renew() async -> Bool {
    guard hasBegun, pool.schema.isWritable else { return true }
    renewals += 1
    defer {
      renewals -= 1
      renewalEnded.resumeAll()
    }
    var tried: [Connector] = []
    while !pool.isClosed, let connector = freeConnector(besides: tried), let connection = connector.connection {
      do throws(PostgresError) {
        return try await renew(on: connection)
      } catch {
        if pool.isClosed { break }
        hasLastRenewalFailed = true
        context.logger.warning("cannot renew the lease, trying again", metadata: ["reason": "\(error)"])
        guard error.isOutage || error.isUnanswered else { return false }
        // Reconnect this connector, possibly to another server, and try the next one meanwhile.
        connector.replace(connection, because: error)
        tried.append(connector)
      }
    }
    return pool.isClosed
  }

  private func renew(on connection: PostgresConnection) async throws(PostgresError) -> Bool {
    // A dead connection must be found before peers take the runners, but a slow database must not cost the lease.
    let longest = max(context.options.lease / 5, .seconds(1))
    let limit = hasLastRenewalFailed ? longest : min(longest, PeerLease.longestRenewalInterval)
    let begun = ContinuousClock.now
    let renew = Statement(
      name: "renew", sql: "UPDATE hero_nodes SET beat = $2 WHERE session = $1 AND NOT is_over RETURNING now()",
      parameters: [.int(context.session), Self.newBeat])
    let answer = try await connection.run([renew], within: limit).get()[0]
    noteTime(answer)
    if answer.affected == 1 { return renewed(begun) }
    // The lease was released while the renewal was in flight.
    if pool.isClosed { return true }
    // Another node ended the lease because this one was silent or looked dead. Its jobs may now run elsewhere.
    lose("another node has ended the lease")
    let revived = ContinuousClock.now
    let revive = Statement(
      sql: "UPDATE hero_nodes SET beat = $2, is_over = false WHERE session = $1",
      parameters: [.int(context.session), Self.newBeat])
    if try await connection.run([revive], within: limit).get()[0].affected == 1 { return renewed(revived) }
    if pool.isClosed { return true }
    // Another node deleted the ended lease's row when that node started (`begin`), or the database has lost it. Insert
    // it again, unless another process now has this node's identity.
    guard try await removeRivals(on: connection, within: limit) else {
      context.logger.error(
        "another process uses the identity of this node's data directory; this process no longer runs jobs")
      return true
    }
    if pool.isClosed { return true }
    let added = ContinuousClock.now
    _ = try await connection.run([insertLease], within: limit).get()
    return renewed(added)
  }

  /// Deletes the leases of dead processes with this node's identity, which a loss of commits brings back.
  /// - Returns: whether none is left.
  private func removeRivals(on connection: PostgresConnection, within limit: Duration) async throws(PostgresError)
    -> Bool
  {
    let query = Statement(
      sql: """
        SELECT session, name, beat, CASE WHEN is_over THEN 0 ELSE length END FROM hero_nodes
        WHERE instance = $1 AND session <> $2
        """,
      parameters: [.text(context.options.instance), .int(context.session)])
    let rows = try await connection.run([query], within: limit).get()[0].rows.map(LeaseWatch.Row.init)
    for rival in rivals.saw(rows, now: .now) {
      guard rival.session >> 32 == context.options.site?.prefix || rival.silence >= rival.length else { return false }
      let delete = Statement(
        sql: "DELETE FROM hero_nodes WHERE session = $1 AND beat = $2",
        parameters: [.int(rival.session), .int(rival.beat)])
      guard try await connection.run([delete], within: limit).get()[0].affected == 1 else { return false }
    }
    return true
  }

  /// Forgets what was measured on the last connection, since the new one may lead to another server.
  func controlConnected() { rivals.connected(at: .now) }

  /// Applies a renewal that was sent at `begun`, and returns whether it gives this process a valid lease.
  @discardableResult
  private func renewed(_ begun: ContinuousClock.Instant) -> Bool {
    let wasLost = if case .lost = lease.state { true } else { false }
    guard !pool.isClosed, let until = lease.renewed(sent: begun, now: .now) else { return false }
    expiry = expiry ?? Timer(on: context.loop)
    expiry?.schedule(after: until - .now) { [weak self] in
      guard let self else { return }
      lose(
        "it was not renewed for \(lease.length - lease.margin): the database was unreachable, or this node was paused")
    }
    hasLastRenewalFailed = false
    onRenewal(begun)
    onEvent(.leaseHeld(end: lease.end(sent: begun)))
    if wasLost {
      context.logger.notice("this node has a lease again")
      onEvent(.leaseRegained)
    }
    return true
  }

  private func lose(_ reason: String) {
    if case .lost = lease.state { return }
    lease.lose(reason)
    context.logger.error("the lease is lost, all jobs of this node are stopped", metadata: ["reason": "\(reason)"])
    onEvent(.leaseLost(lossReason ?? reason))
  }

  func loseToNewerSchema() { lose("the database's schema is version \(pool.schema.version), newer than this node") }

  /// Why this process may not run jobs; `nil` while it holds the lease.
  var lossReason: String? {
    switch lease.state {
    case .held: nil
    case .none: "this node has no lease yet"
    case .lost(let reason): "this node has lost its lease: \(reason)"
    }
  }

  /// Returns whether a peer may be told that the lease is over. If so, renewals in flight no longer count.
  func declareOver() -> Bool { lease.declareOver(now: .now) }

  /// Releases the lease, and deletes its row if the database is reachable.
  func release() async {
    expiry.take()?.close()
    guard hasBegun else { return }
    lease.release()
    // A renewal in flight must not arrive after the deletion.
    await renewalEnded.waitUnlessCancelled(while: { renewals > 0 }, atMost: .seconds(2))
    guard !outlastsProcess, let connection = freeConnector()?.connection else { return }
    _ = await connection.run(
      [Statement(sql: "DELETE FROM hero_nodes WHERE session = $1", parameters: [.int(context.session)])],
      within: .seconds(2))
  }
}

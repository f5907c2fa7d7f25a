import EventLoop
import JobStoreSupport
import Logging
import Supervisor

// The control connection renews the lease, and sends and receives notifications.
//
// The lease is a row of `hero_nodes`. No other process takes what this one owns until the row is marked `is_over`;
// `PeerLease` defines who may mark it. This process measures the lease on its own clock from the moment of the request,
// and stops a fifth of the lease early, so its jobs are dead before another node may start them. A lost lease can be
// regained: the process keeps each row that nobody took meanwhile. docs/decisions/0016 explains why leases do not use
// the database's clock.
//
// Notifications (jobs ended, jobs enqueued) are sent after the commit, in a separate background transaction that need
// not be durable. NOTIFY would otherwise serialize commits, because it takes a server-wide lock at commit. Polling
// makes up for lost notifications.

/// Pending notifications for other nodes.
struct News {
  var ended: [JobID] = []
  var queued: Set<RunnerName> = []
  var isAny = false
  var isEmpty: Bool { ended.isEmpty && queued.isEmpty && !isAny }

  /// A payload of NOTIFY is shorter than 8,000 bytes.
  static let payloadBytes = 7800

  /// Merges in notifications that could not be sent.
  mutating func add(_ other: News) {
    ended += other.ended
    queued.formUnion(other.queued)
    isAny = isAny || other.isAny
  }

  /// Replaces a very long list of ended jobs with a wildcard.
  mutating func shorten() {
    guard ended.count > 5000 else { return }
    ended = []
    isAny = true
  }

  /// Encodes NOTIFY payloads: the sender's session, then one line per item. `e` precedes an ended job, `q` precedes a
  /// runner with new jobs, and `*` means that too many jobs ended to list.
  func payloads(from session: Int64) -> [String] {
    var payloads: [String] = []
    var payload = "\(session)"
    let lines = (isAny ? ["*"] : []) + ended.map { "e\($0.rawValue)" } + queued.map { "q\($0.rawValue)" }
    for line in lines {
      if payload.utf8.count + line.utf8.count + 1 > Self.payloadBytes {
        payloads.append(payload)
        payload = "\(session)"
      }
      payload += "\n\(line)"
    }
    payloads.append(payload)
    return payloads
  }
}

extension PostgresJobStore {
  static let channel = "hero_jobs"

  public func observe(_ handler: @escaping @Sendable (SharedStoreEvent) -> Void) { observer = handler }

  // MARK: Lease

  public func begin() async throws(JobStoreError) {
    guard schema.isWritable else { return lose("the database's schema is newer than this node") }
    let begun = ContinuousClock.now
    // Ended leases are safe to delete: a process that resumes inserts its row again. Locked rows are skipped.
    let forget = Statement(
      sql: """
        DELETE FROM hero_nodes WHERE instance = $1
          OR session IN (SELECT session FROM hero_nodes WHERE is_over FOR UPDATE SKIP LOCKED)
        """, parameters: [.text(options.instance)])
    let deadline = begun + .seconds(10)
    while true {
      let connection = await ready([controlLine], until: deadline)?.connection
      let answer = await connection?.run([.begin, forget, addition, .commit], within: .seconds(5))
      if case .success(let results)? = answer {
        noteTime(results[2])
        break
      }
      var outage = controlLine.outage ?? .notConnected("not connected")
      if case .failure(let error) = answer { outage = error }
      // A transaction of this node's previous process may still be running.
      guard ContinuousClock.now < deadline, outage.isOutage || outage.isConflict || outage.isShortage else {
        throw Self.unavailable(outage)
      }
      try? await loop.sleep(for: .milliseconds(100))
    }
    renewed(begun)
    if case .none = lease.state { lose("the database took longer than a lease to grant one") }
    writerLine.start()
    background.append(Task(executorPreference: loop) { await self.renewForEver() })
    // The first write must not be refused because the connection is just being made.
    await arrivals.waitUnlessCancelled(
      while: { writerLine.connection == nil && !isClosed }, atMost: .seconds(10) - begun.duration(to: .now))
  }

  /// A random value for each renewal, so that none repeats even after failover to a server that missed the last one.
  private static var beat: Parameter { .int(.random(in: 0 ... .max)) }

  private var addition: Statement {
    Statement(
      sql: """
        INSERT INTO hero_nodes (session, name, instance, address, writer, length, beat)
        VALUES ($1, $2, $3, $4, $5, $6, $7) RETURNING now()
        """,
      parameters: [
        .int(session), .text(options.node.rawValue), .text(options.instance), .text(address), .int(writer.number),
        .double(options.lease / .seconds(1)), Self.beat,
      ])
  }

  /// Updates `time` from a result whose first column is the database's `now()`.
  private func noteTime(_ answer: QueryResult) {
    if let now = answer.first?.time(0) { time.set(Timestamp(milliseconds: now)) }
  }

  private func renewForEver() async {
    let pause = options.lease / 3
    let pauseAfterFailure = min(options.lease / 15, .seconds(1))
    var next = pause
    while (try? await loop.sleep(for: next)) != nil { next = await renew() ? pause : pauseAfterFailure }
  }

  /// The control connection, or any other that is free.
  /// - Parameter tried: lines that have failed just now.
  private func leaseLine(besides tried: [ConnectionLine] = []) -> ConnectionLine? {
    ([controlLine!] + readers + [writerLine!]).first { line in
      guard let connection = line.connection, !tried.contains(where: { $0 === line }) else { return false }
      return line === controlLine || connection.busySince == nil
    }
  }

  /// Renews the lease, trying each connection in turn until one responds.
  /// - Returns: `true` if it was renewed or there is nothing to renew; `false` if the caller should retry soon.
  @discardableResult
  func renew() async -> Bool {
    if case .none = lease.state { return true }
    guard schema.isWritable else { return true }
    renewals += 1
    defer {
      renewals -= 1
      progress.resumeAll()
    }
    var tried: [ConnectionLine] = []
    while !isClosed, let line = leaseLine(besides: tried), let connection = line.connection {
      do throws(PostgresError) {
        return try await renew(on: connection)
      } catch {
        if isClosed { break }
        logger.warning("cannot renew the lease, trying again", metadata: ["reason": "\(error)"])
        guard error.isOutage || error.isUnanswered else { return false }
        // Reconnect this line, possibly to another server, and try the next one meanwhile.
        line.replace(connection, because: error)
        tried.append(line)
      }
    }
    return isClosed
  }

  private func renew(on connection: PostgresConnection) async throws(PostgresError) -> Bool {
    let limit = max(options.lease / 5, .seconds(1))
    let begun = ContinuousClock.now
    let renew = Statement(
      name: "renew", sql: "UPDATE hero_nodes SET beat = $2 WHERE session = $1 AND NOT is_over RETURNING now()",
      parameters: [.int(session), Self.beat])
    let answer = try await connection.run([renew], within: limit).get()[0]
    noteTime(answer)
    if answer.affected == 1 { return renewed(begun) }
    // The lease was released while the renewal was in flight.
    if isClosed { return true }
    // Another node ended the lease because this one was silent or looked dead. Its jobs may now run elsewhere.
    lose("another node has ended the lease")
    let revived = ContinuousClock.now
    let revive = Statement(
      sql: "UPDATE hero_nodes SET beat = $2, is_over = false WHERE session = $1",
      parameters: [.int(session), Self.beat])
    if try await connection.run([revive], within: limit).get()[0].affected == 1 { return renewed(revived) }
    if isClosed { return true }
    // Another node deleted the row at startup. Insert it again, unless another process now has this node's identity.
    let others = Statement(
      sql: "SELECT 1 FROM hero_nodes WHERE instance = $1", parameters: [.text(options.instance)])
    guard try await connection.run([others], within: limit).get()[0].count == 0 else {
      logger.error("another process uses the identity of this node's data directory; this one works no more")
      return true
    }
    if isClosed { return true }
    let added = ContinuousClock.now
    _ = try await connection.run([addition], within: limit).get()
    return renewed(added)
  }

  /// Applies a renewal that was sent at `begun`, and returns whether it gives this process a valid lease.
  @discardableResult
  private func renewed(_ begun: ContinuousClock.Instant) -> Bool {
    let wasLost = if case .lost = lease.state { true } else { false }
    guard !isClosed, let until = lease.renewed(sent: begun, now: .now) else { return false }
    let clock = leaseClock ?? Timer(on: loop)
    leaseClock = clock
    clock.schedule(after: until - .now) { [weak self] in
      self?.assumeIsolated { $0.lose("the database could not be reached for \($0.lease.length - $0.lease.margin)") }
    }
    observer?(.leaseHeld(end: lease.end(sent: begun)))
    if wasLost {
      logger.notice("this node has a lease again")
      observer?(.leaseRegained)
    }
    return true
  }

  func lose(_ reason: String) {
    if case .lost = lease.state { return }
    lease.lose(reason)
    logger.error("the lease is lost, all jobs of this node are stopped", metadata: ["reason": "\(reason)"])
    observer?(.leaseLost(leaseLossReason ?? reason))
  }

  var leaseLossReason: String? {
    switch lease.state {
    case .held: nil
    case .none: "this node has no lease yet"
    case .lost(let reason): "this node has lost its lease: \(reason)"
    }
  }

  public func leaseLoss() -> String? { leaseLossReason }

  public func sayLeaseOver() -> Bool { lease.sayOver(now: .now) }

  /// Releases the lease, and deletes its row if the database is reachable.
  func endLease() async {
    leaseClock?.close()
    leaseClock = nil
    if case .none = lease.state { return }
    lease.giveBack()
    // A renewal in flight must not arrive after the deletion.
    await progress.waitUnlessCancelled(while: { renewals > 0 }, atMost: .seconds(2))
    guard let connection = leaseLine()?.connection else { return }
    _ = await connection.run(
      [Statement(sql: "DELETE FROM hero_nodes WHERE session = $1", parameters: [.int(session)])], within: .seconds(2))
  }

  // MARK: Connection

  func setUpControl(_ connection: PostgresConnection) async -> PostgresError? {
    if let error = await join(connection, as: .control) { return error }
    connection.onNotification = { [weak self] payload in self?.assumeIsolated { $0.heard(payload) } }
    switch await connection.run([Statement(sql: "LISTEN \(Self.channel)")]) {
    case .success: return nil
    // The database does not support LISTEN, so rely on polling.
    case .failure(.refused(let state, _)) where state == "0A000" || state == "42601": return nil
    case .failure(let error): return error
    }
  }

  func controlIsUp() {
    leaseWatch.connected(at: .now)
    isUp()
    connecting.resumeAll()
    Task(executorPreference: loop) { await self.catchUp() }
  }

  private func catchUp() async {
    await renew()
    // Make up for notifications missed while disconnected.
    readings.reopenAll()
    await compareAll()
    tellSoon()
  }

  // MARK: Notifications

  func tellSoon() {
    news.shorten()
    guard !isTelling, !news.isEmpty, controlLine.connection != nil else { return }
    isTelling = true
    Task(executorPreference: loop) { await self.tell() }
  }

  func tell() async {
    while !news.isEmpty, let connection = controlLine.connection {
      let told = news
      news = News()
      let payloads = told.payloads(from: session)
      statistics.notifications += payloads.count
      let answer = await connection.run(
        [.begin, Statement(name: "lazy", sql: "SET LOCAL synchronous_commit = off")]
          + payloads.map {
            Statement(name: "notify", sql: "SELECT pg_notify('\(Self.channel)', $1)", parameters: [.text($0)])
          } + [.commit])
      if case .failure(let error) = answer {
        logger.debug("cannot tell other nodes", metadata: ["reason": "\(error)"])
        news.add(told)
        break
      }
    }
    isTelling = false
  }

  private func heard(_ payload: String) {
    var lines = payload.utf8.split(separator: UInt8(ascii: "\n"))[...]
    guard let sender = lines.popFirst(), !sender.elementsEqual("\(session)".utf8) else { return }
    var ended: [JobID] = []
    var queued: [RunnerName] = []
    var isAny = false
    for line in lines {
      switch line.first {
      case UInt8(ascii: "e"): ended.append(JobID(trusted: String(Substring(line.dropFirst()))))
      case UInt8(ascii: "q"): queued.append(RunnerName(trusted: String(Substring(line.dropFirst()))))
      default: isAny = true
      }
    }
    for runner in queued { readings.reopen(runner, at: nil) }
    if !queued.isEmpty {
      observer?(.queued(queued))
      Task(executorPreference: loop) { await self.lookForArrivals(of: queued) }
    }
    let waited = ended.filter { ends.count(of: $0) > 0 }
    if isAny {
      Task(executorPreference: loop) { await self.compareAll() }
    } else if !waited.isEmpty {
      Task(executorPreference: loop) { await self.compare(waited) }
    }
  }

  func pollForEver() async {
    while (try? await loop.sleep(for: options.pollInterval)) != nil { await compareAll() }
  }

  public func sharedStatus() -> SharedStoreStatus {
    let remaining: Duration? = if case .held(let until) = lease.state { until - .now } else { nil }
    return SharedStoreStatus(
      leaseRemaining: remaining, reconnections: statistics.connections, schema: schema.version,
      knownSchema: Schema.migrations.count)
  }
}

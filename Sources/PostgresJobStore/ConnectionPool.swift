import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// A store's connections: the writer, the readers, and a control connection for lease renewals and notifications.
///
/// The pool keeps all of them on the server that accepts the writes. A connection ends itself when its server becomes
/// read-only (`PostgresConnection.refusesWrites`). When the writer reconnects to another server, the pool reconnects
/// the others too (`followWriter`).
final class ConnectionPool {
  enum Event {
    /// Any connection was established. Precedes the event for its role.
    case connected
    case writerConnected, controlConnected
    /// The writer has connected after an outage. Precedes `writerConnected`.
    case outageEnded
    /// An attempt to connect the writer failed.
    case writerFailed(PostgresError)
    /// The writer found a schema that this node must not write to.
    case schemaTooNew
    case notification(payload: String)
  }

  /// For how long a caller waits for the database.
  static let timeout = Duration.seconds(4)

  /// Limits a batch of reads, because each may return a payload or an output.
  static var readsPerRequest: Int { 256 }

  /// The timeout of a request that is about to be sent. The server gets a second even if the node has used up the time.
  static func timeLeft(until deadline: ContinuousClock.Instant) -> Duration {
    max(ContinuousClock.now.duration(to: deadline), .seconds(1))
  }

  var onEvent: (Event) -> Void = { _ in }
  /// Returns whether connections to a read-only server must be rejected.
  var requiresPrimary: () -> Bool = { false }
  var usedNumbers = Sequences.Used()

  private let context: StoreContext
  private(set) var writer: Connector!
  /// The lease has its own connection, so renewals do not queue behind other calls.
  private(set) var control: Connector!
  private(set) var readers: [Connector] = []
  /// The connection whose transaction serves all reads after `pinSnapshot`.
  private var snapshot: PostgresConnection?
  /// The schema state, refreshed each time the writer connects.
  private(set) var schema: Schema.State
  private(set) var writerIdentity: WriterIdentity
  /// Whether new calls are rejected. The connections stay open until `disconnect`.
  private(set) var isClosed = false
  private(set) var statistics = (connections: 0, serverChanges: 0)
  /// Where the writer was connected last.
  private var lastServer: DatabaseServer?
  private var writerWasDown = false
  private var warningThrottle = LogThrottle(interval: .seconds(60))
  /// The connection errors logged since all connections were last up.
  private var reasonsLogged: Set<String> = []
  /// Resumed when an attempt to connect has succeeded or failed.
  private let attemptEnded: Waiters
  /// Resumed when the writer or the control connector has connected. `openReader` waits here to let those go first.
  private let connecting: Waiters
  /// Wakes `watchSlowReads`, which sleeps while no read is in flight.
  private let readStarted: Waiters
  private var demand = ReaderDemand()
  private var shortReads: Gatherer<Never, [Statement], [QueryResult]>!
  /// Includes the reads that still wait for a connection.
  private var activeReads = 0

  init(_ context: StoreContext, schema: Schema.State) {
    self.context = context
    self.schema = schema
    attemptEnded = Waiters(on: context.loop)
    connecting = Waiters(on: context.loop)
    readStarted = Waiters(on: context.loop)
    writerIdentity = WriterIdentity(
      session: context.session, node: context.options.node.rawValue, number: 0,
      keepsTimes: context.options.keepsTimes)
    writer = Connector(
      on: context.loop, open: { [unowned self] () async throws(PostgresError) in try await open() },
      setUp: { [unowned self] (new) async throws(PostgresError) in try await setUpWriter(new) },
      onConnect: { [unowned self] in writerConnected() }, onFailure: { [unowned self] in writerFailed($0) })
    control = Connector(
      on: context.loop, open: { [unowned self] () async throws(PostgresError) in try await open() },
      setUp: { [unowned self] (new) async throws(PostgresError) in try await setUpControl(new) },
      onConnect: { [unowned self] in controlConnected() }, onFailure: { [unowned self] in controlFailed($0) })
    // The writer and the control connection take two of the configured connections.
    readers = (0..<max(1, context.options.connections - 2)).map { _ in
      Connector(
        on: context.loop, open: { [unowned self] () async throws(PostgresError) in try await openReader() },
        setUp: { [unowned self] (new) async throws(PostgresError) in try await setUpFollower(new, as: .reader) },
        onConnect: { [unowned self] in connected() }, onFailure: { [unowned self] in failed($0) })
    }
    shortReads = Gatherer(context, maximumBatches: readers.count, capacity: Self.readsPerRequest) {
      [unowned self] (statements: [Statement], _: Bool) async throws(BatchFailure) in try await request(statements)
    }
  }

  /// The connectors that must lead to the same server as the writer.
  private var followers: [Connector] { [control] + readers }
  private var all: [Connector] { [writer] + followers }

  /// Connects the control connection and the readers, and waits up to 10 seconds for them. The writer is started later,
  /// because it cannot be set up until this node has a lease.
  func start() async {
    if context.options.opensReadersOnDemand {
      for reader in readers { reader.park() }
      context.spawnBackground { await self.parkIdleReaders() }
    }
    for connector in followers { connector.start() }
    context.spawnBackground { await self.watchForDeadSessions() }
    context.spawnBackground { await self.watchSlowReads() }
    await attemptEnded.waitUnlessCancelled(while: { followers.contains(where: \.isMissing) }, atMost: .seconds(10))
    guard context.options.waitsForDatabase else { return }
    await attemptEnded.waitUnlessCancelled(while: { control.outage?.isOutOfConnections == true })
  }

  func waitForWriter(atMost time: Duration) async {
    await attemptEnded.waitUnlessCancelled(while: { writer.connection == nil && !isClosed }, atMost: time)
  }

  func rejectNewCalls() { isClosed = true }

  /// Closes the connections and stops reconnecting. Call `close` afterwards.
  func disconnect() {
    for connector in all { connector.end() }
    snapshot?.close()
    attemptEnded.resumeAll()
    connecting.resumeAll()
  }

  /// Waits for the connectors' tasks to finish.
  func close() async {
    for connector in all { await connector.close() }
    await shortReads.waitUntilIdle()
  }

  // MARK: Calls

  /// Runs short read-only statements. Concurrent callers share a request.
  /// - Parameter weight: the cost, in lookups of one job.
  func read(_ statements: [Statement], weight: Int = 1) async throws(JobStoreError) -> [QueryResult] {
    guard !isClosed else { throw .closed }
    return try await shortReads.submit(statements, weight: weight)
  }

  /// Runs read-only statements that may be slow, in a request of their own.
  func read(_ statements: [Statement], within limit: Duration) async throws(JobStoreError) -> [QueryResult] {
    do { return try await request(statements, within: limit) } catch { throw error.error }
  }

  /// Sends one request on a reader connection, or on the writer's if no reader is connected.
  /// - Parameter limit: the timeout. The server's statement timeout is raised to match if necessary.
  func request(_ statements: [Statement], within limit: Duration = ConnectionPool.timeout) async throws(BatchFailure)
    -> [QueryResult]
  {
    guard !isClosed else { throw BatchFailure(error: .closed) }
    if let snapshot {
      do { return try await read(statements, in: snapshot) } catch { throw BatchFailure(error: error) }
    }
    let deadline = ContinuousClock.now + limit
    var outage: PostgresError?
    // A connection may have died unnoticed, and reads are safe to retry. Give up after the server rejects three
    // attempts.
    var refusals = 0
    activeReads += 1
    defer { activeReads -= 1 }
    while refusals < 3, ContinuousClock.now < deadline {
      if context.options.opensReadersOnDemand { await wakeReaderIfNeeded(isLong: limit > Self.timeout) }
      guard let connector = await ready(readers, or: writer, until: deadline) else { break }
      connector.activeCalls += 1
      defer { connector.activeCalls -= 1 }
      readStarted.resumeAll()
      let isLong = limit > SessionSettings.readTimeout
      let time = Statement(sql: "SET LOCAL statement_timeout = \(limit.components.seconds * 1000)")
      let all = isLong ? [.begin, time] + statements + [.commit] : statements
      switch await connector.connection!.run(all, within: Self.timeLeft(until: deadline), isRead: true) {
      case .success(let results): return isLong ? Array(results.dropFirst(2).dropLast()) : results
      case .failure(let error):
        if isClosed { throw BatchFailure(error: .closed) }
        outage = error
        if connector.connection != nil { refusals += 1 }
        if error.isLockTimeout { throw BatchFailure(error: .database(error), scope: .all) }
        if error.isUnanswered { throw failure(error) }
        if case .refused = error, !error.isOutage, !error.isConflict {
          throw BatchFailure(error: .database(error), scope: .request)
        }
      }
    }
    throw failure(outage ?? readers.first { !$0.isParked }?.outage ?? writer.outage ?? control.outage)
  }

  /// The reads in the queue fail too, unless another connection is responsive.
  private func failure(_ error: PostgresError?) -> BatchFailure {
    let hasSpare = readers.contains { $0.isAnswering(within: Self.timeout / 2) }
    return BatchFailure(error: .database(error), scope: hasSpare ? .batch : .all)
  }

  /// Begins a read transaction on a connection of its own, which lasts until `disconnect`.
  func pinSnapshot() async throws(JobStoreError) {
    let connection: PostgresConnection
    do throws(PostgresError) { connection = try await open() } catch { throw .database(error) }
    snapshot = connection
    await SessionSettings.reader.apply(to: connection)
    // The reader's own output may stall it for long. The first query fixes the snapshot.
    let statements = [
      "SET idle_in_transaction_session_timeout = 0", "SET statement_timeout = 0",
      "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", "SELECT 1 FROM hero_schema",
    ]
    for sql in statements { _ = try await read([Statement(sql: sql)], in: connection) }
  }

  private func read(_ statements: [Statement], in snapshot: PostgresConnection) async throws(JobStoreError)
    -> [QueryResult]
  {
    switch await snapshot.run(statements, within: .seconds(300), isRead: true) {
    case .success(let results): return results
    case .failure(let error):
      // The error has ended the transaction, so further reads would see a later state.
      snapshot.close()
      throw .database(error)
    }
  }

  /// Returns the least loaded connected connector, waiting until `deadline` if one is reconnecting.
  /// - Parameter spare: the fallback if none of `connectors` is connected.
  func ready(
    _ connectors: [Connector], or spare: Connector? = nil, until deadline: ContinuousClock.Instant
  ) async -> Connector? {
    func found() -> Connector? {
      let connected = connectors.filter { $0.connection != nil }
      return connected.min { $0.load < $1.load } ?? (spare?.connection == nil ? nil : spare)
    }
    await attemptEnded.waitUnlessCancelled(
      while: { found() == nil && !isClosed && connectors.contains { $0.outage == nil } },
      atMost: ContinuousClock.now.duration(to: deadline))
    return found()
  }

  /// The error for a write while the schema is not writable.
  var schemaMismatch: JobStoreError {
    .unavailable(
      "the database's schema is version \(schema.version), but this node supports \(Schema.migrations.count); upgrade it",
      retryAfterMilliseconds: 60_000)
  }

  // MARK: Readers on demand

  /// Short, infrequent reads share the writer's connection, so that polls keep no reader open.
  private func wakeReaderIfNeeded(isLong: Bool) async {
    if !demand.countRead(at: .now), !isLong {
      if readers.contains(where: { $0.connection != nil }) { return }
      // A commit usually ends sooner than a connection opens.
      for _ in 0..<10 where writer.connection?.busySince != nil {
        await attemptEnded.waitUnlessCancelled(while: { !isClosed }, atMost: .milliseconds(2))
      }
      if isClosed { return }
      if let connection = writer.connection, connection.busySince == nil { return }
    }
    // After an outage, every node needs its writer and its control connection first.
    guard writer.outage == nil || control.outage == nil else { return }
    demand.note(at: .now)
    if readers.allSatisfy({ $0.isParked || $0.load > 0 }) { readers.first(where: \.isParked)?.wake() }
    readStarted.resumeAll()
    // A long read on the writer would hold up all commits.
    _ = await ready(readers, until: .now + (isLong ? Self.timeout : .seconds(1)))
  }

  private func parkIdleReaders() async {
    while await readStarted.waitUnlessCancelled(while: { readers.allSatisfy(\.isParked) }),
      (try? await context.loop.sleep(for: ReaderDemand.linger.lowerBound)) != nil
    {
      guard activeReads == 0, demand.hasEnded(at: .now) else { continue }
      for reader in readers where reader.load == 0 { reader.park() }
    }
  }

  // MARK: Connecting

  private func open() async throws(PostgresError) -> PostgresConnection {
    try await context.options.connect(on: context.loop)
  }

  /// Opens a reader connection. If connections are scarce, the writer goes first and the control connection second,
  /// since reads can fall back to the writer.
  private func openReader() async throws(PostgresError) -> PostgresConnection {
    await connecting.waitUnlessCancelled(
      while: {
        guard !isClosed else { return false }
        return writer.isStarted && writer.connection == nil || control.outage?.isOutOfConnections == true
      }, atMost: .seconds(2))
    guard !isClosed else { throw .notConnected("the store is closed") }
    return try await open()
  }

  /// Applies the session settings to a new connection and identifies its server.
  private func configure(_ connection: PostgresConnection, as settings: SessionSettings) async throws(PostgresError) {
    await settings.apply(to: connection)
    connection.server = try await DatabaseServer.ask(connection)
    connection.onWarning = { [weak self] in self?.logWarning($0) }
  }

  /// Logs at most one server warning a minute, since every transaction may repeat it.
  private func logWarning(_ message: String) {
    guard warningThrottle.admit() != nil else { return }
    context.logger.warning("the database reported a warning", metadata: ["warning": "\(message)"])
  }

  /// Makes this connection the process's only writer, after any transaction of an older connection has finished.
  private func setUpWriter(_ connection: PostgresConnection) async throws(PostgresError) {
    try await configure(connection, as: .writer)
    if let state = try await Schema.read(connection) { schema = state }
    guard schema.isWritable else {
      onEvent(.schemaTooNew)
      throw .notConnected("\(schemaMismatch)")
    }
    // Block until any transaction of the previous connection releases the fence.
    let lockFence = Statement(
      sql: "SELECT 1 FROM hero_nodes WHERE session = $1 FOR UPDATE", parameters: [.int(context.session)])
    let nextWriterNumber = Statement(
      sql: "UPDATE hero_nodes SET writer = writer + 1 WHERE session = $1 RETURNING writer",
      parameters: [.int(context.session)])
    // `localCommit` does not wait for replication to a standby: the writer number matters only for connections to this
    // server.
    let results = try await connection.run([.begin, .localCommit, lockFence, nextWriterNumber, .commit]).get()
    guard let number = results[3].first?.int(0) else { throw .notConnected("this node has no lease yet") }
    writerIdentity.number = number
    if lastServer == nil || connection.server?.differs(from: lastServer) == true {
      try await Sequences.advance(on: connection, logger: context.logger)
      try await Sequences.skip(usedNumbers, on: connection, logger: context.logger)
    }
  }

  /// Sets up a reader or control connection. Throws if it leads to a different server than the writer's.
  private func setUpFollower(_ connection: PostgresConnection, as settings: SessionSettings) async throws(PostgresError)
  {
    try await configure(connection, as: settings)
    guard let server = connection.server else { return }
    // A read-only process (an export) may use a standby.
    if server.isReadOnly, requiresPrimary() {
      throw .refused(state: SQLState.readOnlyTransaction, message: "\(server.name) is read-only")
    }
    guard let current = writer.connection, server.differs(from: current.server) else { return }
    // Only one of the two servers can be the current primary. If the writer's no longer responds, reconnect the writer
    // and keep this connection; otherwise reject this connection.
    if case .failure(let error) = await current.run([Statement(sql: "SELECT 1")], within: .seconds(1)) {
      replaceWriter(current, because: error)
    }
    guard writer.connection != nil else { return }
    throw .notConnected("\(server.name) is not the writer's server \(current.server?.name ?? "")")
  }

  private func setUpControl(_ connection: PostgresConnection) async throws(PostgresError) {
    try await setUpFollower(connection, as: .control)
    // An export waits for nothing, and a standby rejects LISTEN.
    if context.options.isReadOnly { return }
    connection.onNotification = { [weak self] payload in self?.onEvent(.notification(payload: payload)) }
    let answer = await connection.run([Statement(sql: "LISTEN \(Notifications.channel)")])
    // If the database does not support LISTEN, rely on polling.
    if case .failure(let error) = answer, error.state != SQLState.featureNotSupported,
      error.state != SQLState.syntaxError
    {
      throw error
    }
  }

  /// Called when any connector has connected.
  private func connected() {
    statistics.connections += 1
    followWriter()
    for connector in all { connector.retryNow() }
    if !all.contains(where: \.isMissing) { reasonsLogged = [] }
    attemptEnded.resumeAll()
    onEvent(.connected)
  }

  /// Logs each new reason for a failure to connect once, up to 20 reasons per outage.
  private func failed(_ error: PostgresError) {
    attemptEnded.resumeAll()
    guard reasonsLogged.count < 20, reasonsLogged.insert("\(error)").inserted else { return }
    context.logger.error("cannot connect to the database, retrying", metadata: error.connectFailure)
  }

  private func writerConnected() {
    connected()
    if writerWasDown {
      writerWasDown = false
      context.logger.notice("the database accepts writes again")
      onEvent(.outageEnded)
    }
    connecting.resumeAll()
    onEvent(.writerConnected)
  }

  private func writerFailed(_ error: PostgresError) {
    if !writerWasDown {
      reasonsLogged.insert("\(error)")
      context.logger.error("the database is not available", metadata: error.connectFailure)
    }
    writerWasDown = true
    freeConnection(error)
    failed(error)
    onEvent(.writerFailed(error))
  }

  private func controlConnected() {
    connected()
    connecting.resumeAll()
    onEvent(.controlConnected)
  }

  private func controlFailed(_ error: PostgresError) {
    freeConnection(error)
    failed(error)
  }

  /// Closes a reader connection if the server is out of connections, to free one for the writer or control connector.
  /// Other connectors can serve reads, but no other connector writes or listens.
  private func freeConnection(_ error: PostgresError) {
    guard error.isOutOfConnections, let connector = readers.first(where: { $0.connection != nil }) else { return }
    connector.replace(connector.connection!, because: error)
  }

  // MARK: Failover

  /// Reconnects every connector that leads to a different server than the writer's. Called after each new connection.
  private func followWriter() {
    guard let server = writer.connection?.server else { return }
    if server.differs(from: lastServer) {
      statistics.serverChanges += 1
      context.logger.notice(
        "the database server has changed or restarted",
        metadata: ["server": "\(server.name)", "before": "\(lastServer?.name ?? "")"])
    }
    lastServer = server
    for connector in followers {
      guard let connection = connector.connection, connection.server?.differs(from: server) == true else { continue }
      connector.replace(connection, because: .lost("the writes go to another server"))
    }
  }

  /// Replaces the writer connection, possibly with one to another server. If the server has become read-only, replaces
  /// the other connections too, to avoid stale reads.
  func replaceWriter(_ connection: PostgresConnection, because error: PostgresError) {
    writer.replace(connection, because: error)
    guard error.state == SQLState.readOnlyTransaction else { return }
    for connector in followers {
      if let other = connector.connection { connector.replace(other, because: error) }
    }
  }

  /// Fails reads within five seconds when the whole server is unresponsive. A listing may take much longer on a healthy
  /// server, so a ping on another connection tells the two cases apart.
  private func watchSlowReads() async {
    let slow = Duration.milliseconds(500)
    while await readStarted.waitUnlessCancelled(while: { all.allSatisfy { $0.activeCalls == 0 } }),
      (try? await context.loop.sleep(for: slow)) != nil
    {
      guard all.contains(where: { $0.activeCalls > 0 && !$0.isAnswering(within: slow) }) else { continue }
      let other = control.connection ?? writer.connection
      if case .success? = await other?.run([Statement(sql: "SELECT 1")], within: Self.timeout - slow) { continue }
      for connector in [writer!] + readers {
        connector.connection?.failReads(.unanswered("the server is not responding"))
      }
    }
  }

  /// Periodically fails unresponsive connections whose server session is gone or idle, since they will never respond.
  ///
  /// A connection that waits for a lock or a standby is kept, because its session would go on running at the server
  /// without a client. If the database does not report the session's process ID, or the role may not look it up, the
  /// connection is failed after 60 seconds without a response.
  private func watchForDeadSessions() async {
    var seesSessions = true
    await context.loop.repeating(every: .seconds(5)) {
      for connector in [writer!] + readers {
        guard let connection = connector.connection, let since = connection.busySince,
          since.duration(to: .now) > .seconds(10)
        else { continue }
        if seesSessions, let backendPID = connection.server?.session {
          let query = Statement(
            sql: "SELECT 1 FROM pg_stat_activity WHERE pid = $1 AND state IS DISTINCT FROM 'idle'",
            parameters: [.int(backendPID)])
          guard let idle = followers.compactMap(\.connection).first(where: { $0.busySince == nil }) else { continue }
          let outcome = await idle.run([query], within: .seconds(3))
          if case .failure(let error) = outcome, error.state == SQLState.insufficientPrivilege {
            seesSessions = false
            context.logger.warning(
              "dead connections take a minute to detect; grant the role SELECT on pg_stat_activity")
          }
          guard case .success(let results) = outcome, results[0].count == 0 else { continue }
        } else if since.duration(to: .now) < .seconds(60) {
          continue
        }
        if connection.busySince == since { connection.fail("the server session has ended") }
      }
    }
  }
}

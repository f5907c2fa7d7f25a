import Cluster
import EventLoop
import ExactText
import JSONRPC
import Logging
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor
import SupervisorAPI
import Terminal

/// Serves `store.move`: leads the members up to the commit (docs/internals/store-move.md).
///
/// It keeps nothing that the move depends on, so a client may continue at another node.
package actor MoveService: StoreMover {
  /// How long the nodes stay paused without a call.
  static let patience = Duration.seconds(TestDelays.capped(30))
  /// How long one call waits for running jobs.
  private static let callTime = Duration.seconds(1)

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let configuration: NodeConfiguration
  private let cluster: ClusterMove
  private let membership: Membership
  private let member: MoveMember
  private let logger: Logger
  /// The checks of the move that this node is leading, which its next call need not repeat.
  private var checked: (url: String, checks: MoveChecks, until: ContinuousClock.Instant)?
  private var isBusy = false
  private let turnEnded: Waiters
  private var isStopping = false

  /// - Parameters:
  ///   - embedded: the node's own store; `nil` with PostgreSQL.
  ///   - checkRestart: throws if the node could not start again. It may block.
  ///   - onCommit: makes the node stop and start again, without waiting for that.
  package init(
    _ configuration: NodeConfiguration, _ registry: RunnerRegistry, embedded: SQLiteJobStore?, on loop: EventLoop,
    logger: Logger, checkRestart: @escaping @Sendable () throws(CommandFailure) -> Void,
    onCommit: @escaping @Sendable () async -> Void
  ) {
    self.configuration = configuration
    self.loop = loop
    self.logger = logger
    (cluster, membership) = (registry.moves, registry.membership)
    member = MoveMember(
      configuration, registry.moves, store: embedded, on: loop, logger: logger, checkRestart: checkRestart,
      onCommit: onCommit)
    turnEnded = Waiters(on: loop)
  }

  /// Begins to answer the calls of a coordinator.
  package func start() async {
    await cluster.provideMoves { [weak member] call async throws(SupervisorError) in
      guard let member else { throw .stopping }
      return try await member.handle(call)
    } trials: { [weak member] url, count async throws(SupervisorError) in
      guard let member else { throw .stopping }
      return try await member.hold(count, connectionsTo: url)
    }
  }

  package func stop() async {
    isStopping = true
    await turnEnded.wait(while: { isBusy })
    await member.stop()
  }

  /// Whether this node has noted a move that is, or may be, committed.
  package var isBound: Bool { get async { await member.note != nil } }

  package nonisolated func problem(withURL url: String) -> String? {
    // Each node keeps it as a line of a file.
    guard !url.isEmpty, url == trimmed(url), !url.utf8.contains(where: { $0 < 0x20 }) else {
      return "expected a connection string on one line, without spaces around it"
    }
    return ConnectionString.problem(with: url).map { "expected a libpq connection string: \($0)" }
  }

  package func move(_ request: MoveRequest, onStart: @escaping @Sendable () -> Void) async throws(SupervisorError)
    -> JSON
  {
    try await inTurn { () async throws(SupervisorError) in try await self.advance(request, onStart: onStart) }
  }

  package func cancel() async throws(SupervisorError) -> JSON {
    try await inTurn { () async throws(SupervisorError) in try await self.abort() }
  }

  private func inTurn(_ body: @escaping @Sendable () async throws(SupervisorError) -> MoveStatus)
    async throws(SupervisorError) -> JSON
  {
    await turnEnded.wait(while: { isBusy })
    guard !isStopping else { throw .stopping }
    isBusy = true
    defer {
      isBusy = false
      turnEnded.resumeAll()
    }
    // In a task of its own, so that a client that hangs up leaves no step half done.
    return try await Task(executorPreference: loop) { await Result.of(body) }.value.get().json
  }

  private func advance(_ request: MoveRequest, onStart: () -> Void) async throws(SupervisorError) -> MoveStatus {
    if let note = await member.note {
      guard note.url.reveal() == request.url else {
        throw .nodeUnavailable(nil, "a move to another database has begun")
      }
      if let ledger = try await ledger(request.url, of: note.attempt), ledger.decision == .committed {
        return MoveStatus(.moving, ledger)
      }
      throw .store(.unavailable("another call is deciding the move", retryAfterMilliseconds: 500))
    }
    try await cluster.requireOpen()
    if case .postgres(let postgres) = configuration.store {
      guard postgres.url.reveal() == request.url else {
        throw .nodeUnavailable(nil, "the store is PostgreSQL already, with another connection string")
      }
      return try await ledger(request.url, of: nil).map { MoveStatus(.moved, $0) } ?? MoveStatus(.moved)
    }
    if request.isDryRun {
      let checks = try await check(request.url, at: members(for: request))
      return MoveStatus(.planned, checks: checks, activity: checks.members.map(\.report))
    }
    let previous = checked.take()
    var isUnderWay = previous?.url == request.url && previous.map { $0.until > .now } == true
    do throws(SupervisorError) {
      let nodes = try await members(for: request)
      var checks = previous?.checks ?? MoveChecks()
      if !isUnderWay || checks.nodes != nodes {
        checks = try await check(request.url, at: nodes)
        onStart()
        isUnderWay = true
      }
      for node in await cluster.members.absent where request.without.contains(node) {
        try await membership.forgetNode(node)
      }
      let status = try await pauseAndCommit(request, checks)
      if status.state == .waiting { checked = (request.url, checks, .now + Self.patience) }
      return status
    } catch {
      if isUnderWay { await release(attempt: 0) }
      throw error
    }
  }

  /// Returns the members, if all of them can take part.
  private func members(for request: MoveRequest) async throws(SupervisorError) -> [NodeName] {
    let omitted = request.without
    let (present, absent) = await cluster.members
    if let live = omitted.first(where: present.contains) {
      throw .nodeUnavailable(nil, "node \(live) is up; only a node that is down can be left out")
    }
    if case let missing = absent.filter({ !omitted.contains($0) }), let first = missing.first {
      let names = missing.map(\.rawValue).joined(separator: ", ")
      throw .nodeUnavailable(
        nil, "the move would lack the jobs of \(names); start each missing node, or give it up as in --without \(first)"
      )
    }
    return present
  }

  private func check(_ url: String, at nodes: [NodeName]) async throws(SupervisorError) -> MoveChecks {
    let members = zip(nodes, try await ask(nodes, MoveCall(.check, url: url))).map { (node: $0, report: $1) }
    if let other = members.first(where: { $0.report.database != members[0].report.database }) {
      throw .nodeUnavailable(
        nil,
        "\(members[0].node) and \(other.node) reach different databases; name a host that is the same for all nodes"
      )
    }
    return MoveChecks(
      members: members, trials: try await tryConnections(to: url, at: nodes), services: await cluster.runningServices)
  }

  /// Opens all connections of the move at once. After the commit, nodes that each hold a few would wait for each other.
  private func tryConnections(to url: String, at nodes: [NodeName]) async throws(SupervisorError) -> [MoveTrial] {
    // The command follows the move with one of its own.
    let (each, me) = (StoreCopy.connections, configuration.nodeName)
    let results = await nodes.concurrentMap(on: loop) { [cluster] node in
      await Result.of { () async throws(SupervisorError) in
        try await cluster.hold(node == me ? each + 1 : each, connectionsTo: url, at: node)
      }
    }
    _ = await nodes.concurrentMap(on: loop) { [cluster] in try? await cluster.hold(0, connectionsTo: "", at: $0) }
    let trials = try results.map { (result) throws(SupervisorError) in try result.get() }
    guard let shortage = trials.compactMap(\.shortage).first else { return trials }
    throw .nodeUnavailable(
      nil,
      "the move needs \(nodes.count * each + 1) connections at once, \(each) for each node and one for this command "
        + "(\(shortage)); raise the limit of the role, the pooler or the server")
  }

  private func pauseAndCommit(_ request: MoveRequest, _ checks: MoveChecks) async throws(SupervisorError) -> MoveStatus
  {
    let (nodes, deadline) = (checks.nodes, ContinuousClock.now + Self.callTime)
    while true {
      let activity = try await ask(nodes, MoveCall(.pause))
      if activity.allSatisfy(\.isIdle), let ledger = try await commit(request, checks) {
        return MoveStatus(.moving, ledger)
      }
      if ContinuousClock.now >= deadline { return MoveStatus(.waiting, checks: checks, activity: activity) }
      try? await loop.sleep(for: .milliseconds(200))
    }
  }

  /// Makes one attempt.
  /// - Returns: `nil` if a member was not ready after all.
  private func commit(_ request: MoveRequest, _ checks: MoveChecks) async throws(SupervisorError) -> MoveLedger? {
    let url = request.url
    // A role that cannot create the tables must fail while the move can still be aborted.
    do {
      try await PostgresJobStore.openForMove(Secret(url), by: configuration.nodeName, on: loop, logger: logger).close()
    } catch {
      throw .nodeUnavailable(nil, "cannot create the tables: \(error)")
    }
    // Small enough for any JSON parser, since it goes into the notes.
    let attempt = Int.random(in: 1..<(1 << 53))
    let proposal = MoveLedger(members: checks.members.map { .init(node: $0.node, jobs: $0.report.jobs) }, at: .now)
    try await withTable(url) { (table) async throws(JobStoreError) in
      _ = try await table.inspect()
      try await table.insert(Int64(attempt), state: proposal.wireBytes)
    }
    MoveCrashPoint.proposed.pass()
    let bound = await Result.of { () async throws(SupervisorError) in
      var call = MoveCall(.bind, url: url, attempt: attempt)
      call.leaseSeconds = request.leaseSeconds
      return try await ask(checks.nodes, call).allSatisfy(\.isBound)
    }
    if bound == .success(true) {
      MoveCrashPoint.allBound.pass()
      // After an error the outcome is unknown, and each member finds it out from the ledger.
      if let ledger = try await ledger(url, of: attempt, changing: { $0.commit() }), ledger.decision == .committed {
        MoveCrashPoint.committed.pass()
        return ledger
      }
    }
    await release(attempt: attempt)
    _ = try bound.get()
    return nil
  }

  private func abort() async throws(SupervisorError) -> MoveStatus {
    guard case .sqlite = configuration.store else { return MoveStatus(.moved) }
    checked = nil
    let note = await member.note
    if let note {
      let ledger = try await ledger(note.url.reveal(), of: note.attempt) { $0.abort() }
      guard let ledger else { throw .nodeUnavailable(nil, "the database has no row of this move") }
      if ledger.decision == .committed { return MoveStatus(.moving, ledger) }
    }
    await release(attempt: note?.attempt ?? 0)
    return MoveStatus(.cancelled)
  }

  /// A member that misses this resumes by itself later.
  private func release(attempt: Int) async {
    _ = try? await ask(cluster.members.present, MoveCall(.release, attempt: attempt))
  }

  /// Waits for all nodes, even if one fails.
  private func ask(_ nodes: [NodeName], _ call: MoveCall) async throws(SupervisorError) -> [MoveReport] {
    let results = await nodes.concurrentMap(atOnce: 16, on: loop) { [cluster] node in
      await Result.of { () async throws(SupervisorError) in try await cluster.perform(call, at: node) }
    }
    return try results.map { result throws(SupervisorError) in try result.get() }
  }

  private func ledger(_ url: String, of attempt: Int?, changing change: (inout MoveLedger) -> Void = { _ in })
    async throws(SupervisorError) -> MoveLedger?
  {
    try await withTable(url) { (table) async throws(JobStoreError) in
      try await table.ledger(of: attempt, changing: change)
    }
  }

  private func withTable<Value>(_ url: String, _ body: (MoveTable) async throws(JobStoreError) -> Value)
    async throws(SupervisorError) -> Value
  {
    do throws(JobStoreError) { return try await MoveTable.using(url, as: configuration.nodeName, on: loop, body) } catch
    {
      throw .store(error)
    }
  }
}

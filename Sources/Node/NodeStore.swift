import EventLoop
import JobStoreSupport
import Logging
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor
import SupervisorAPI
import Terminal

/// The configured job store, with the lifecycle and metrics that differ between backends.
enum NodeStore: Sendable {
  case sqlite(SQLiteJobStore)
  case postgres(PostgresJobStore, InstanceFile)

  /// Passes the PostgreSQL server that worked last to the next program, and to its check.
  static let serverVariable = "_HERO_DATABASE_SERVER"

  static func open(
    _ configuration: NodeConfiguration, session: Int64? = nil, server: String? = nil, loop: EventLoop, logger: Logger
  ) async throws -> NodeStore {
    switch configuration.store {
    case .sqlite(let path):
      var options = SQLiteJobStore.Options()
      options.retention = configuration.retention
      options.node = configuration.nodeName
      options.sweepsWhenOpened = false
      options.keepsReserve = true
      options.awaitsPeers = true
      do {
        return .sqlite(try await SQLiteJobStore.open(path: path, loop: loop, options: options, logger: logger))
      } catch {
        throw CommandFailure.failed("cannot open the store \(path): \(error)")
      }
    case .postgres(let postgres):
      let instance = try InstanceFile(in: configuration.dataDirectory)
      var options = postgres.options
      options.url = postgres.url.reveal()
      options.instance = instance.identity
      options.site = DirectorySite(lock: instance.lockName)
      options.session = session
      options.stoppedSession = instance.stoppedSession
      options.preferredServer = server
      let wait = StartupWait(in: configuration.dataDirectory)
      options.onWait = { wait.report($0) }
      defer { wait.end() }
      options.freshURL = postgres.freshURL
      options.requiresWritableSchema = true
      options.waitsForDatabase = true
      options.opensReadersOnDemand = true
      options.keepsReserve = true
      options.retention = configuration.retention
      do {
        return .postgres(try await PostgresJobStore.open(options, loop: loop, logger: logger), instance)
      } catch {
        instance.release()
        let remedy = (error as? PostgresJobStoreError)?.remedy ?? "check store.postgres.url and the database log"
        throw CommandFailure.failed(
          "cannot open the store: \(error)", hints: [remedy])
      }
    }
  }

  /// The store, if it belongs to this node alone.
  var embedded: SQLiteJobStore? { if case .sqlite(let store) = self { store } else { nil } }

  var shared: PostgresJobStore? { if case .postgres(let store, _) = self { store } else { nil } }

  var jobs: any FullJobStore {
    switch self {
    case .sqlite(let store): store
    case .postgres(let store, _): store
    }
  }

  /// The identity of this node in its store, which stays the same across restarts. Every job process is tagged with it,
  /// so that processes which outlive the node can be found and killed.
  var instance: String {
    switch self {
    case .sqlite(let store): store.instance
    case .postgres(_, let file): file.identity
    }
  }

  /// Begins the work that would only have delayed the node's start: SQLite's first retention pass.
  func nodeBecameReady() async {
    if case .sqlite(let store) = self { await store.requestSweep() }
  }

  /// Lets the next start skip the wait for this process's lease, which `close` cannot end while the database is down.
  /// Call it once all jobs and services are dead.
  func noteStop(on loop: EventLoop, logger: Logger) async {
    guard case .postgres(let store, let file) = self else { return }
    do { try await loop.blocking { try file.noteStop(of: store.session) } } catch {
      logger.warning("cannot note the clean stop in the data directory", metadata: ["reason": "\(error)"])
    }
  }

  func close() async {
    switch self {
    case .sqlite(let store): await store.close()
    case .postgres(let store, let file):
      await store.close()
      file.release()
    }
  }

  /// Returns the store's metrics for `GET /metrics`.
  func families() async -> [Metrics.Family] {
    let isWritable = await jobs.unavailability() == nil
    let writable = Metrics.Family(
      "hero_store_writable", "gauge", "0 while writes to the store are failing.", isWritable ? 1 : 0)
    switch self {
    case .sqlite(let store):
      return [writable]
        + Self.writeFamilies(await store.statistics) + [
          .init(
            "hero_store_clock_leap_seconds", "gauge",
            "The size of an unconfirmed jump of the wall clock, negative if backwards; 0 if there is none.",
            Double(await store.unconfirmedClockJump ?? 0) / 1000)
        ]
    case .postgres(let store, _):
      let counts = await store.statistics
      let lease = await store.sharedStatus().leaseRemaining
      return [writable]
        + Self.writeFamilies(counts.writes) + [
          .init(
            "hero_store_lease_seconds", "gauge", "Time left on the store lease; jobs stop when it expires.",
            max(0, (lease ?? .zero) / .seconds(1))),
          .counter("hero_store_connections_total", "Database connections opened.", counts.connections),
          .counter("hero_store_server_changes_total", "Database failovers and restarts.", counts.serverChanges),
          .counter(
            "hero_store_stalls_total", "Write stalls during which calls were rejected.",
            counts.stalls),
          .counter("hero_store_reads_total", "Job lookups by ID.", counts.reads),
          .counter("hero_store_notifications_total", "Notifications sent to other nodes.", counts.notifications),
        ]
    }
  }

  /// All nodes use one subject, so that a shortage is one problem.
  func connectionProblems() async -> [Problem] {
    guard case .postgres(let store, _) = self, let usage = await store.connectionShortage() else { return [] }
    let cause = "\(usage.used) of the server's \(usage.available) connections are in use"
    return [Problem(.connectionsLow, subject: "database", cause: cause, remedy: ConnectionUsage.remedy)]
  }

  func lostCommits() async -> [Problem] {
    guard let period = await shared?.lostPeriod() else { return [] }
    let (start, end) = (period.lowerBound, period.upperBound)
    return [
      Problem(
        .commitsLost, subject: "database",
        cause:
          "the commits made \(start.milliseconds == 0 ? "before" : "between \(start) and") \(end) are missing; jobs that "
          + "were submitted then may be gone, and jobs that ran then may run again",
        remedy: "submit the missing jobs again; this is listed for a day, and `cluster restart --all` dismisses it")
    ]
  }

  /// Accepts the current wall-clock time as correct, at an operator's request.
  /// - Returns: how far the clock had jumped, in milliseconds.
  func confirmClock() async -> Int64 {
    guard case .sqlite(let store) = self else { return 0 }
    return await store.confirmClock()
  }

  /// Returns a notice for the operator if the store has seen an unconfirmed clock jump.
  func clockNotice() async -> String? {
    guard case .sqlite(let store) = self, let jump = await store.unconfirmedClockJump else { return nil }
    return """
      the date is \(Duration.milliseconds(abs(jump)).components.seconds) s \(jump < 0 ? "behind" : "ahead of") \
      where the store expected it: set the clock, or run `hero-supervisor store confirm-clock`
      """
  }

  private static func writeFamilies(_ counts: WriteStatistics) -> [Metrics.Family] {
    [
      .counter("hero_store_commits_total", "Transactions that reached the disk.", counts.commits),
      .counter(
        "hero_store_failed_commits_total", "Transactions that failed, or whose outcome is unknown.",
        counts.failedCommits),
      .counter("hero_store_steps_total", "Committed job state changes.", counts.steps),
      .init(
        "hero_store_last_commit_seconds", "gauge", "How long the last transaction took, with its fsync.",
        Double(counts.lastCommitMilliseconds) / 1000),
      .init("hero_store_commit_seconds", "How long transactions took, with their fsync.", counts.commitTimes),
      .counter("hero_store_expired_jobs_total", "Finished jobs that retention has deleted.", counts.expiredJobs),
    ]
  }
}

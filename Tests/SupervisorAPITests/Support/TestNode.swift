// A node in the test's process, wired as hero-supervisor's composition root wires one, on a free port. It has no guard
// process and adopts no orphans: those belong to a process as a whole (`NodeProcess` has them).

import Cluster
import EventLoop
import Glibc
import Gossip
import HTTPServer
import JSONRPC
import Logging
import SQLiteJobStore
import Supervisor
import SupervisorClient
import TestKit
import Testing

@testable import Execution
@testable import JobModel
@testable import Registry
@testable import Runners
@testable import Scheduling
@testable import SupervisorAPI

struct TestNode {
  struct Options {
    var keys: [(scope: Scope, secret: String)] = [
      (.admin, Key.admin), (.user, Key.user), (.register, Key.register),
    ]
    var openMethods = OpenMethods.toAll
    var executors: [ExecutorConfiguration] = []
    /// Runners of the configuration; without any, one named `r` with the queue `q`.
    var runners = [runner("r", queue: "q")]
    var maxOutputBytes = 1 << 20
    var killGrace: Duration = .milliseconds(200)
    var maxRequestBytes = 10 << 20
    var maxResponseBytes = 10 << 20
    var maxBatch = 1000
    var http = HTTPServerConfiguration()
    var callsPerSecond: Int?
    var callsPerSecondPerCaller: Int?
    var maxWaitingPerCaller: Int?
    var maxWaitingBytesPerCaller: Int?
    var maxRunningPerCaller: Int?
    /// Beside those of the API.
    var methods: [String: Method<APICall>] = [:]
    var audit: AuditTrail?
    /// Wrong keys that are answered at once; most tests are about something else.
    var wrongKeys = 100_000
    /// Where its jobs are, if they shall outlive it; in its own directory, if it is not said.
    var database: String?
    /// Where it keeps the keys that are made at run time; in its own directory, if it is not said.
    var records: String?
    /// Where jobs have their directories; in its own directory, if it is not said.
    var work: String?
    /// Whether other users may walk through its directory to what is theirs.
    var isWalkable = false
    /// What its peers answer; without it the node is in no cluster.
    var peers: (@Sendable (MemberName) async throws(ClusterError) -> [UInt8])?
  }

  let loop: EventLoop
  let store: SQLiteJobStore
  let registry: RunnerRegistry
  let server: HTTPServer
  let endpoint: Endpoint
  /// Without a key: methods that take a secret need it as a parameter.
  let client: SupervisorClient
  let records: RecordKeeper

  /// Starts a node, runs the scenario, stops the node, and checks that neither a handle nor a process is left.
  static func run(_ options: Options = Options(), _ scenario: (TestNode) async throws -> Void) async throws {
    let directory = TemporaryDirectory()
    if options.isWalkable { chmod(directory.path, 0o711) }
    let loop = try EventLoop()
    loop.start()
    var storage = SQLiteJobStore.Options()
    storage.node = NodeName(trusted: "n1")
    let store = try await SQLiteJobStore.open(
      path: options.database ?? "\(directory.path)/jobs.db", loop: loop, options: storage, logger: .silent)
    var settings = JobSettings(node: NodeName(trusted: "n1"), instance: store.instance)
    settings.maxOutputBytes = options.maxOutputBytes
    settings.killGrace = options.killGrace
    settings.maxWaitingPerCaller = options.maxWaitingPerCaller
    settings.maxWaitingBytesPerCaller = options.maxWaitingBytesPerCaller
    settings.maxRunningPerCaller = options.maxRunningPerCaller
    settings.baseEnvironment["HOME"] = directory.path
    let registry = RunnerRegistry(
      context: RunnerContext(
        loop: loop, store: store, executors: try Executors(options.executors), settings: settings,
        processes: ProcessGuard(loop: loop, command: nil, logger: .silent), launcher: try Launcher(),
        workspaces: try Workspaces(at: options.work ?? "\(directory.path)/work", loop: loop, logger: .silent),
        logger: .silent),
      configured: options.runners,
      system: options.peers.map { peers in
        ClusterSystem(node: MemberName("n1"), loop: loop, errors: SupervisorError.self) {
          (peer, _, _) throws(ClusterError) in try await peers(peer)
        }
      })
    try await registry.recover()
    if options.peers == nil { await registry.open() }
    let keys = KeyDirectory()
    let records = try RecordKeeper(
      path: options.records ?? "\(directory.path)/records", author: MemberName("n1"), rules: SupervisorAPI.recordRules,
      on: loop, logger: .silent,
      onChange: { [catalog = registry.catalog, schedules = registry.schedules] in
        keys.learn($0)
        catalog.learn($0)
        schedules.learn($0, templates: catalog.templates)
      })
    let server = server(options, loop, store, registry, keys, records)
    let address = try await server.listen(on: SocketAddress(host: "127.0.0.1", port: 0))
    let endpoint = Endpoint(host: "127.0.0.1", port: address.port)
    let client = SupervisorClient(endpoints: [endpoint], loop: loop, limits: .patient)

    let scheduler = Scheduler(registry, registry.schedules, records, logger: .silent)
    await scheduler.start()
    var failure: (any Error)?
    do {
      try await scenario(
        TestNode(
          loop: loop, store: store, registry: registry, server: server, endpoint: endpoint, client: client,
          records: records))
    } catch {
      failure = error
    }
    await scheduler.stop()
    await registry.shutDown(within: .zero)
    await client.close()
    await server.shutdown(grace: .zero)
    await records.close()
    await store.close()
    #expect(Orphans.kill(instance: store.instance) == 0, "processes were left behind")
    let handlesAreGone = await eventually { await liveHandles(of: loop).isEmpty }
    #expect(handlesAreGone, "handles are left")
    if handlesAreGone { await loop.stop() }
    if let failure { throw failure }
  }

  private static func server(
    _ options: Options, _ loop: EventLoop, _ store: SQLiteJobStore, _ registry: RunnerRegistry,
    _ keys: KeyDirectory, _ records: RecordKeeper
  ) -> HTTPServer {
    // However long a test takes, no debt of a guesser is paid meanwhile.
    let start = ContinuousClock.now
    let authenticator = Authenticator(
      keys: options.keys, created: keys, guesses: GuessDelay(on: loop, burst: options.wrongKeys, now: { start }),
      openMethods: options.openMethods, callsPerSecond: options.callsPerSecond,
      callsPerSecondPerCaller: options.callsPerSecondPerCaller,
      logger: .silent)
    let api = SupervisorAPI(
      registry: registry, authenticator: authenticator, records: records,
      maximumResponseBytes: options.maxResponseBytes,
      audit: options.audit)
    let metrics = Metrics(registry: registry, methods: Array(api.methods.keys)) { authenticator.families }
    let dispatcher = Dispatcher(
      methods: api.methods.merging(options.methods) { $1 }, maximumBatch: options.maxBatch,
      maximumResponseBytes: options.maxResponseBytes,
      observer: { metrics.count(method: $0, code: $1, time: $2) })
    let parsing = SerialWork(on: loop)
    let endpoint = HTTPEndpoint(
      dispatcher: dispatcher, authenticator: authenticator, metrics: metrics, parsing: parsing,
      audit: options.audit,
      unreadiness: {
        if let reason = await registry.membership.unreadiness { return reason }
        return await store.unavailability()
      }, notice: { await registry.gate.summary })
    var limits = options.http
    limits.maxRequestBytes = options.maxRequestBytes
    let judge = RequestKeys(
      authenticator: api.authenticator, metrics: metrics, maximumBatch: options.maxBatch, audit: options.audit,
      scanning: SerialWork(on: loop))
    limits.keyJudge = judge
    limits.webSockets =
      RPCWebSockets(loop: loop, dispatcher: dispatcher, authenticator: authenticator, keys: judge, parsing: parsing)
      .admission
    limits.errorBody = HTTPEndpoint.errorBody(maxRequestBytes: options.maxRequestBytes)
    return HTTPServer(loop: loop, configuration: limits, logger: .silent) { await endpoint.answer($0) }
  }

  private static func liveHandles(of loop: EventLoop) async -> [String] {
    await withCheckedContinuation { continuation in
      loop.execute { continuation.resume(returning: loop.liveHandles) }
    }
  }
}

/// A runner of the configuration.
func runner(_ name: String, queue: String, concurrency: Int = 1) -> RunnerSettings {
  RunnerSettings(name: RunnerName(trusted: name), queue: QueueName(trusted: queue), concurrency: concurrency)
}

/// The keys of a test node; long and unlike anything else, so that a search for them in answers means something.
enum Key {
  static let admin = "admin-key-5f1c9e"
  static let user = "user-key-8d27b4"
  static let register = "register-key-03aa61"
}

extension Logger {
  static let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
}

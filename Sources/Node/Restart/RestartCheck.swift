import Cluster
import EventLoop
import Glibc
import Gossip
import JSON
import JobStoreSupport
import Logging
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor
import SupervisorAPI
import SupervisorClient
import Terminal

/// The trial before a restart in place: the running node calls the installed program, which checks what it can without
/// disturbing that node.
package enum RestartCheck {
  package static let flag = "check-restart"
  private static let limit = Duration.seconds(30)
  /// Names the running node's session in PostgreSQL.
  private static let sessionVariable = "_HERO_SESSION"

  // MARK: The installed program

  /// Prints this program's terms, or throws why it could not start.
  package static func respond(_ configuration: NodeConfiguration) throws {
    let logger = Logger(label: "check") { _ in SwiftLogNoOpLogHandler() }
    let loop = try EventLoop()
    let executors = try configuration.makeExecutors(logger)
    let limit = try loop.runToCompletion {
      await Result.of {
        try await refuseSkippedRelease(of: configuration.nodeName, running: "/proc/\(getppid())/exe", on: loop) {
          () async throws(CommandFailure) in try await members(configuration, on: loop)
        }
        try await rehearse(configuration, executors, on: loop, logger)
        return try await checkStore(configuration, on: loop, logger)
      }
    }.value.get()
    // The start does all this and more.
    if let age = processAge, age > limit / 2 {
      throw CommandFailure.failed(
        "the check took \(age.components.seconds) s, but a restart in place must end within \(limit.components.seconds) s",
        hints: ["try again when the machine and the database respond faster"])
    }
    StandardStreams.out(RestartTerms(configuration, executors).json.pretty())
  }

  /// Throws if the running node or a live member is too old for this program, which would then never become ready.
  /// - Parameter running: the path of the running node's program.
  static func refuseSkippedRelease(
    of node: NodeName, running: String, on loop: EventLoop, members: () async throws(CommandFailure) -> [JSON]
  ) async throws(CommandFailure) {
    func refusal(_ node: String, _ version: String) -> CommandFailure {
      .failed("node \(node) runs \(version), which is too old for \(Program.version)", hints: [OutdatedPeers.advice])
    }
    // Several releases write the same handover, so only the program can tell. One that cannot be run is not refused.
    if let result = try? await run(running, ["version", "--json"], environment: [:], on: loop),
      let versions = try? JSON.parse(result.stdout), let version = versions["version"]?.stringValue,
      let newest = versions["peer_protocol"]?.intValue.map(UInt8.init(clamping:))
    {
      if OutdatedPeers.isOutdated(0...newest) { throw refusal(node.rawValue, version) }
      // This release would not have become ready beside an outdated member.
      if newest >= SWIM.supportedProtocols.upperBound { return }
    }
    for member in try await members() where member["state"] == "alive" || member["state"] == "suspect" {
      guard let version = member["version"]?.stringValue, OutdatedPeers.isOutdated(release: version) else { continue }
      throw refusal(member["name"]?.stringValue ?? "", version)
    }
  }

  /// Asks the running node, since with PostgreSQL it saves no members. A key of any configured scope may list them.
  static func members(_ configuration: NodeConfiguration, on loop: EventLoop) async throws(CommandFailure) -> [JSON] {
    guard configuration.cluster.isConfigured else { return [] }
    let (auth, directory) = (configuration.auth, configuration.dataDirectory)
    let generated = [AdminSecretFile.load(from: directory)].compactMap(\.self)
    var reason = "there is no API key"
    for key in auth.adminSecrets + generated + auth.userSecrets + auth.registerSecrets {
      let client = SupervisorClient(
        endpoints: [Endpoint(socket: DataDirectory.socket(in: directory))], secret: key.reveal(), loop: loop)
      var members: [JSON]?
      do {
        members = try await client.call("cluster.members", .array([]), timeout: .seconds(5)).arrayValue
      } catch {
        reason = "\(error)"
      }
      await client.close()
      if let members { return members }
    }
    throw .failed(
      "cannot ask the running node which releases its members run: \(reason)",
      hints: ["keep one of its API keys in the configuration until it is upgraded, or drain it and restart it fully"])
  }

  private static func rehearse(
    _ configuration: NodeConfiguration, _ executors: Executors, on loop: EventLoop, _ logger: Logger
  ) async throws {
    _ = try configuration.makeAuthenticator(executors, createdKeys: KeyDirectory(), on: loop, logger: logger)
    _ = try AuditLog.open(configuration, on: loop)
    _ = try OutputFile(configuration, on: loop)
    try NodeSecrets(configuration, on: loop, logger: logger).start()
    if let files = configuration.api.tls { try APICertificate(files, on: loop, logger: logger).close() }
    _ = try configuration.cluster.tls?.load(for: configuration.nodeName.rawValue)
    let (launcher, directory) = (try Launcher(), "\(configuration.dataDirectory)/work")
    if case .process(let plain)? = try Executors()[.shell] {
      do { try await launcher.trySandbox(of: plain, in: "/", on: loop) } catch {
        throw CommandFailure.failed("the launcher \(launcher.path) does not work: \(error.message)")
      }
    }
    try await ExecutionParts.trySandboxes(of: executors, by: launcher, in: directory, on: loop, logger)
    // The running node may be in the middle of a write. Damage shows as a problem there.
    let records = try? RecordFile(path: "\(configuration.dataDirectory)/records").read()
    try NodeRecords.requireUnderstood(records ?? [])
  }

  /// - Returns: the time after which the guard kills a restart that has not ended.
  private static func checkStore(_ configuration: NodeConfiguration, on loop: EventLoop, _ logger: Logger) async throws
    -> Duration
  {
    switch configuration.store {
    case .sqlite(let path):
      // The running node refuses another path by its terms.
      guard DataDirectory.exists(path) else { return ClusterRestarts.limit }
      do {
        try await SQLiteJobStore.openReadOnly(path: path, loop: loop, logger: logger).close()
      } catch SQLiteJobStoreError.olderVersion(let found, let known) {
        throw CommandFailure.failed(SchemaMismatch.pendingMigration(found: found, known: known))
      } catch {
        throw CommandFailure.failed("cannot open the store \(path): \(error)")
      }
      return ClusterRestarts.limit
    case .postgres(let postgres):
      guard let session = processEnvironment()[sessionVariable].flatMap({ Int64($0) }) else {
        return ClusterRestarts.limit
      }
      var options = postgres.options
      (options.url, options.freshURL) = (postgres.url.reveal(), postgres.freshURL)
      options.preferredServer = processEnvironment()[NodeStore.serverVariable]
      return min(ClusterRestarts.limit, try await PostgresJobStore.checkTakeover(of: session, options, on: loop))
    }
  }

  /// Includes the time that loading the program took.
  private static var processAge: Duration? {
    guard let start = ProcessTable.entry(getpid())?.startTicks else { return nil }
    var now = timespec()
    clock_gettime(CLOCK_BOOTTIME, &now)
    return Duration(now) - .seconds(Double(start) / Double(sysconf(Int32(_SC_CLK_TCK))))
  }

  // MARK: The running node

  static func terms(of program: Reexecution, store: NodeStore, on loop: EventLoop) async throws(RestartRefusal)
    -> RestartTerms
  {
    var environment = processEnvironment()
    environment[sessionVariable] = store.shared.map { String($0.session) }
    environment[NodeStore.serverVariable] = store.shared?.options.preferredServer
    let arguments = CommandLine.arguments.dropFirst() + ["--\(flag)"]
    let result: Run
    do { result = try await run(program.path, Array(arguments), environment: environment, on: loop) } catch {
      throw RestartRefusal("cannot execute \(program.path): \(error.message)")
    }
    if result.hasSucceeded, let terms = (try? JSON.parse(result.stdout)).flatMap(RestartTerms.init) { return terms }
    let message = String(decoding: result.stderr.prefix(4096), as: UTF8.self).trimmingPrefix("hero-supervisor: ")
    let lines = message.split(separator: "\n").map { String($0.drop(while: \.isWhitespace)) }
    throw RestartRefusal((["\(program.path) failed its check (\(result.end))"] + lines).joined(separator: "; "))
  }

  // MARK: Running a program

  private struct Run {
    let hasSucceeded: Bool
    /// How it ended, in words.
    let end: String
    let stdout: [UInt8]
    let stderr: [UInt8]
  }

  private static func run(_ path: String, _ arguments: [String], environment: [String: String], on loop: EventLoop)
    async throws(UVError) -> Run
  {
    let options = ChildProcess.Options(
      executable: path, arguments: arguments, environment: environment.map { "\($0)=\($1)" }, stdout: .pipe,
      stderr: .pipe, newSession: true)
    let child = try ChildProcess.spawn(options, on: loop)
    let (timer, pipes) = (Timer(on: loop), [child.stdout, child.stderr])
    timer.schedule(after: limit) { child.killGroup(SIGKILL) }
    var output: [[UInt8]] = [[], []]
    for (index, pipe) in pipes.enumerated() {
      pipe?.startReading { if case .bytes(let bytes) = $0, output[index].count < 16 << 20 { output[index] += bytes } }
    }
    let status = await child.exit()
    let hasTimedOut = timer.remaining == nil
    for pipe in pipes {
      pipe?.readWhatIsLeft()
      pipe?.close()
    }
    timer.close()
    child.close()
    let end =
      hasTimedOut
      ? "no response in \(limit)" : status.signal == 0 ? "exit status \(status.code)" : "signal \(status.signal)"
    return Run(hasSucceeded: status.signal == 0 && status.code == 0, end: end, stdout: output[0], stderr: output[1])
  }
}

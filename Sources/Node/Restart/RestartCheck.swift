import Configuration
import EventLoop
import Glibc
import JSON
import Logging
import PostgresJobStore
import Supervisor
import SupervisorAPI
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
    try loop.runToCompletion {
      await Result.of { try await rehearse(configuration, executors, on: loop, logger) }
    }.value.get()
    StandardStreams.out(RestartTerms(configuration, executors).json.pretty())
  }

  private static func rehearse(
    _ configuration: NodeConfiguration, _ executors: Executors, on loop: EventLoop, _ logger: Logger
  ) async throws {
    _ = try configuration.makeAuthenticator(executors, createdKeys: KeyDirectory(), on: loop, logger: logger)
    _ = try AuditLog.open(configuration, on: loop)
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
    guard case .postgres(let postgres) = configuration.store,
      let session = processEnvironment()[sessionVariable].flatMap({ Int64($0) })
    else { return }
    var options = postgres.options
    (options.url, options.freshURL) = (postgres.url.reveal(), postgres.freshURL)
    guard try await PostgresJobStore.hasSession(session, options, on: loop) else {
      throw CommandFailure.failed("store.postgres.url names another database than the running node's")
    }
  }

  // MARK: The running node

  static func terms(of program: Reexecution, session: Int64?, on loop: EventLoop) async throws(RestartRefusal)
    -> RestartTerms
  {
    var environment = processEnvironment()
    environment[sessionVariable] = session.map { String($0) }
    let options = ChildProcess.Options(
      executable: program.path, arguments: CommandLine.arguments.dropFirst() + ["--\(flag)"],
      environment: environment.map { "\($0)=\($1)" }, stdout: .pipe, stderr: .pipe, newSession: true)
    let child: ChildProcess
    do { child = try ChildProcess.spawn(options, on: loop) } catch {
      throw RestartRefusal("cannot execute \(program.path): \(error.message)")
    }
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
    if status.signal == 0, status.code == 0, let terms = (try? JSON.parse(output[0])).flatMap(RestartTerms.init) {
      return terms
    }
    let end =
      hasTimedOut
      ? "no response in \(limit)" : status.signal == 0 ? "exit status \(status.code)" : "signal \(status.signal)"
    let message = String(decoding: output[1].prefix(4096), as: UTF8.self).trimmingPrefix("hero-supervisor: ")
    let lines = message.split(separator: "\n").map { String($0.drop(while: \.isWhitespace)) }
    throw RestartRefusal((["\(program.path) failed its check (\(end))"] + lines).joined(separator: "; "))
  }
}

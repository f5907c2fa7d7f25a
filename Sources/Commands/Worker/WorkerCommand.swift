import ArgumentParser
import EventLoop
import ExactText
import Glibc
import Logging
import Node
import NodeSettings
import Supervisor
import TLS
import Terminal

/// `hero-supervisor worker`: executes jobs of a runner on this machine, without a node.
struct WorkerCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "worker",
    abstract: "Execute jobs of a runner on this machine, as a remote worker.",
    discussion: """
      A worker needs a node to call and a key of scope worker; it has no store. The
      runner must allow remote workers (`runner set NAME --workers remote`). Jobs run
      as on a node, with the built-in executors and the `executors` and `jobs`
      sections of a configuration file.

      If the worker cannot renew a lease, it kills the job before the lease expires.
      SIGTERM or Ctrl-C lets running jobs finish; a second signal kills them and
      releases their leases.

      EXAMPLES
        hero-supervisor worker --runner renders --endpoint https://hero.example:8082
        hero-supervisor worker --runner renders --concurrency 8 --config worker.json
      """)

  @OptionGroup var client: ClientOptions
  @Option(name: .shortAndLong, help: "The runner to fetch jobs from.", completion: .runnerName) var runner: String
  @Option(help: "The maximum number of concurrent jobs.") var concurrency = 1
  @Option(help: ArgumentHelp("The worker's name. (default: HOSTNAME:PID)", valueName: "name"))
  var name: String?
  @Option(
    name: .customLong("config"),
    help: ArgumentHelp("A configuration file with executors. (default: $HERO_CONFIG, or none)", valueName: "file"),
    completion: .file(extensions: ["json"]))
  var file: String?
  @Option(
    help: ArgumentHelp("trace, debug, info, notice, warning, error or critical. (log.level)", valueName: "level"),
    completion: .list(["trace", "debug", "info", "notice", "warning", "error", "critical"]))
  var logLevel: String?
  @Flag(
    inversion: .prefixedNo,
    help:
      "Keep jobs from the worker's key, configuration and environment. (jobs.confine; default: if the key has another scope than worker)"
  )
  var confine: Bool?

  func validate() throws {
    guard (1...10_000).contains(concurrency) else { throw ValidationError("--concurrency must be from 1 to 10000") }
  }

  func run() async throws {
    let runner: RunnerName = try Self.parsed("--runner", self.runner)
    let worker: WorkerName = try Self.parsed("--name", name ?? "\(hostName() ?? "worker"):\(getpid())")
    // Keep the jobs' workspaces in a temporary directory. In the data directory, a node on this machine would take them
    // for orphans of its own and remove them.
    let directory = try Self.makeDirectory()
    // Workspaces that could not be removed have been logged, and are left in place.
    defer {
      rmdir("\(directory)/work")
      rmdir(directory)
    }
    // Only the executor and job settings apply to a worker, so the other sections' secrets may be missing.
    let loaded = try ConfigurationLoader.load(
      file: file,
      flags: [
        FlagSetting(flag: "--log-level", path: "log.level", values: logLevel.map { [$0] } ?? []),
        FlagSetting(flag: "--confine", path: "jobs.confine", values: confine.map { ["\($0)"] } ?? []),
      ],
      nodeName: worker.rawValue, dataDirectory: directory, missingSecrets: .areWarningsExceptInExecutors)
    ProcessLog.start(loaded.configuration.log)
    defer { ProcessLog.flush() }
    let logger = Logger(label: "worker")
    for warning in loaded.warnings { logger.warning("\(warning)") }
    let node = try NodeConnection.open(client, repeatsCalls: false)
    let configuration = loaded.configuration
    // The temporary directory holds only workspaces, and hiding it would forbid new files in /tmp.
    let hidden = configuration.privatePaths.filter { !$0.hasPrefix(configuration.dataDirectory) } + keyFiles
    try await Task(executorPreference: node.loop) {
      let executors = try configuration.makeExecutors(logger, hiding: hidden)
      // Marks the processes of this worker's jobs, so that the guard can find them.
      let instance = [UInt8].random(count: 16).hexadecimal
      let processes = ProcessGuard(
        loop: node.loop, command: ["/proc/self/exe", GuardProcess.argument, instance], logger: logger)
      do throws(UVError) { try await processes.start() } catch {
        throw CommandFailure.failed("cannot start the guard process: \(error)")
      }
      let parts: ExecutionParts
      do {
        parts = try await ExecutionParts(
          configuration, executors: executors, instance: instance, in: directory, on: node.loop, logger: logger)
      } catch {
        await processes.close()
        throw error
      }
      let execution = WorkExecution(
        loop: node.loop, executors: executors, settings: parts.settings, processes: processes,
        launcher: parts.launcher, groups: parts.groups, workspaces: parts.workspaces)
      await execution.provideFiles { _, lease, _ in lease.map { LeasedFiles($0, client: node.client) } }
      // `withheld` are the built-in executors that would bypass the isolation of the configured ones.
      let work = RemoteWorker(
        node, WorkLoop(execution, logger: logger), runner: runner, worker: worker, concurrency: concurrency,
        executors: executors.names.filter { !executors.withheld.contains($0) }, confinement: executors.automatic,
        logger: logger)
      for signal in [SIGTERM, SIGINT] { await node.onSignal(signal) { work.assumeIsolated { $0.stop() } } }
      let result = await work.serve()
      await processes.close()
      parts.groups?.remove()
      await parts.workspaces.close()
      try result.get()
    }.value
  }

  /// The files with which the worker authenticates itself.
  private var keyFiles: [String] {
    let environment = processEnvironment()
    let ofProfiles = (try? ClientProfiles(environment: environment))?.profiles.values.map(\.tlsKey) ?? []
    let paths: [String?] = [client.secretFile, client.tlsKey, environment["HERO_TLS_KEY"]] + ofProfiles
    return paths.compactMap(\.self).filter { !$0.isEmpty }.map(DataDirectory.absolute)
  }

  private static func parsed<N: Name>(_ option: String, _ text: String) throws(CommandFailure) -> N {
    do throws(InvalidName) { return try N(text) } catch { throw .usage("\(option) \(error.reason)") }
  }

  private static func makeDirectory() throws(CommandFailure) -> String {
    let parent = processEnvironment()["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
    var path = Array("\(parent)/hero-worker-XXXXXX".utf8CString)
    guard mkdtemp(&path) != nil else {
      throw .failed(
        "cannot make a directory in \(parent): \(UVError(errno: errno, operation: "mkdtemp").message)",
        hints: ["set TMPDIR to a writable directory"])
    }
    return String(decoding: path.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
}

import ExactText
import Glibc
import JobModel
import Shell

/// How one kind of payload is run.
public enum Executor: Sendable {
  /// In the node itself: the result is the payload. For smoke tests and latency measurements.
  case echo
  /// By a child process.
  indirect case process(ProcessExecutor)
}

/// A configured executor whose user has been looked up.
public struct ProcessExecutor: Sendable {
  /// The settings from which the executor was built.
  public let configuration: ExecutorConfiguration
  /// The IDs and home directory of the user that the child runs as; `nil` for the node's own.
  package let account: Account?
  /// The configured wrapper, with its program resolved to an absolute path.
  private let wrapper: [String]
  private let sandbox: Sandbox?
  private(set) var confinement: Confinement?

  package struct Account: Sendable {
    package let uid: uid_t
    let gid: gid_t
    let home: String
  }

  /// - Parameters:
  ///   - searchPath: the colon-separated directories in which to look up a wrapper's program.
  ///   - privatePaths: what no job in a sandbox may see.
  init(
    _ configuration: ExecutorConfiguration, searchPath: String, privatePaths: [String] = [],
    confinement: Confinement? = nil
  ) throws(InvalidExecutor) {
    func refusal(_ reason: String) -> InvalidExecutor { InvalidExecutor(executor: configuration.name, reason: reason) }
    self.configuration = configuration
    wrapper = try Self.resolveProgram(configuration.wrapper, in: searchPath, for: configuration.name)
    let isRoot = geteuid() == 0
    // A sandbox drops root's capabilities, but uid 0 could still write the files it owns, so default to `nobody`.
    let user = configuration.user ?? (isRoot && configuration.sandbox != nil ? "nobody" : nil)
    account = if let user { try Self.account(of: user, for: configuration.name) } else { nil }
    guard let settings = configuration.sandbox else {
      sandbox = nil
      if runsAsOtherUser { return }
      self.confinement = confinement
      if confinement != nil, configuration.allowsNewPrivileges == true {
        throw refusal("allow_new_privileges has no effect on confined jobs; also set \"confine\": false")
      }
      return
    }
    if !wrapper.isEmpty {
      throw refusal("sandbox: cannot be combined with a wrapper; choose one of them")
    }
    if configuration.allowsNewPrivileges == true { throw refusal("sandbox: allow_new_privileges must be off") }
    if account?.uid == 0 { throw refusal("sandbox: its jobs cannot run as root; name another \"user\"") }
    sandbox = try Sandbox(settings, hiding: privatePaths, for: configuration.name)
  }

  /// getpwnam(3); called once at start, before the loop runs.
  private static func account(of user: String, for executor: ExecutorName) throws(InvalidExecutor) -> Account {
    guard let entry = getpwnam(user) else {
      throw InvalidExecutor(executor: executor, reason: "there is no user \"\(user)\" on this machine")
    }
    guard getuid() == 0 || getuid() == entry.pointee.pw_uid else {
      throw InvalidExecutor(
        executor: executor, reason: "only a node that runs as root may run jobs as user \"\(user)\"")
    }
    return Account(uid: entry.pointee.pw_uid, gid: entry.pointee.pw_gid, home: String(cString: entry.pointee.pw_dir))
  }

  /// Resolves a wrapper's program once. A wrapper is a security boundary, so neither the job's `PATH` nor a later
  /// change of the node's may affect it.
  private static func resolveProgram(
    _ wrapper: [String], in searchPath: String, for executor: ExecutorName
  ) throws(InvalidExecutor) -> [String] {
    guard let name = wrapper.first else { return [] }
    let candidates =
      name.utf8.contains(UInt8(ascii: "/")) ? [name] : searchPath.split(separator: ":").map { "\($0)/\(name)" }
    guard let path = candidates.first(where: { $0.hasPrefix("/") && isProgram($0) }) else {
      throw InvalidExecutor(
        executor: executor, reason: "wrapper: there is no program \"\(name)\" in the node's PATH (\(searchPath))")
    }
    return [path] + wrapper.dropFirst()
  }

  private static func isProgram(_ path: String) -> Bool {
    var status = stat()
    return access(path, X_OK) == 0 && stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
  }

  package var runsAsOtherUser: Bool { account.map { $0.uid != getuid() } ?? false }
  var isSandboxed: Bool { sandbox != nil }
  /// The `HOME` of its jobs; `nil` for the node's own.
  var home: String? { isSandboxed ? "/tmp" : account?.home }

  /// Returns the error text of a job whose process could not be started.
  package func describeLaunchFailure(_ error: some Error) -> String {
    "cannot run executor \"\(configuration.name)\" (\(configuration.command[0])): \(error)"
  }

  /// Program and arguments for one job.
  /// - Parameter script: `script(of: job).strict`.
  func command(for job: Job, payloadFile: String?, script: StrictScript? = nil) -> [String] {
    if let script { return bash(for: script, job.rules) + [payloadFile ?? ""] + job.attachments.arguments }
    if job.rules.isStrict {
      return StrictShell(script: job.payload, configuration).command(file: payloadFile ?? "")
        + job.attachments.arguments
    }
    if let payloadFile, configuration.honoursShebang, let shebang = Shebang(script: job.payload) {
      // Only a job without the defaults falls back to /bin/sh, so any other can leave the search to env(1).
      let isDirect = sees(shebang.words[0]) && (job.rules.errexit || shebang.program.isExactly(shebang.words[0]))
      let command = isDirect ? shebang.words + [payloadFile] : shebang.command(file: payloadFile, job.rules)
      return command + job.attachments.arguments
    }
    return configuration.command.map { word in
      switch configuration.payload {
      case .stdin: word
      case .file: Self.fill("{payload_file}", in: word, with: payloadFile ?? "")
      case .argument: Self.fill("{payload}", in: word, with: job.payload)
      }
    } + job.attachments.arguments
  }

  private static func fill(_ placeholder: String, in word: String, with value: String) -> String {
    // Fast path: nearly every word equals the placeholder or contains none, and Swift's search takes 20 µs.
    if word.isExactly(placeholder) { return value }
    return word.utf8.contains(UInt8(ascii: "{")) ? word.replacing(placeholder, with: value) : word
  }

  /// Builds the launcher's instructions for one job.
  /// - Parameters:
  ///   - environment: the job's variables, as `NAME=value`.
  ///   - wrapperEnvironment: the wrapper's variables, which must contain nothing that the job chose.
  ///   - groupBoundsProcesses: whether the job's control group limits its number of processes.
  ///   - prepared: the result of `script(of:)`, if the caller has it.
  package func order(
    for job: Job, payloadFile: String?, environment: [String], wrapperEnvironment: () -> [String],
    by launcher: Launcher,
    groupBoundsProcesses: Bool = false, prepared: JobScript? = nil
  ) -> LaunchOrder {
    let script = script(of: job, reusing: prepared).strict
    var order = LaunchOrder(
      command: command(for: job, payloadFile: payloadFile, script: script), environment: environment)
    if let account, runsAsOtherUser { order.identity = (account.uid, account.gid) }
    order.forbidsNewPrivileges =
      isSandboxed || confinement != nil || !(configuration.allowsNewPrivileges ?? !runsAsOtherUser)
    order.limits = configuration.limits
    order.startDirectory = job.options?.directory
    // Without a cgroup limit, fall back to `RLIMIT_NPROC`. It counts all processes of a user, so skip it for a job that
    // runs unsandboxed as the node's user: the node and that user's other programs would use up the job's limit.
    if !groupBoundsProcesses, runsAsOtherUser || isSandboxed {
      order.limits.processes = order.limits.processes ?? ResourceLimits.defaultProcesses
    }
    order.sandbox = sandbox?.order(payloadFile: payloadFile)
    order.confinement = confinement?.order(payloadFile: payloadFile)
    if let script { order.provide(for: script) }
    if !wrapper.isEmpty {
      order.wrapper = wrapper + [launcher.path]
      order.wrapperEnvironment = wrapperEnvironment()
    }
    return order
  }
}

/// Why an executor cannot be used.
public struct InvalidExecutor: Error, Hashable, Sendable {
  /// The name of the rejected executor.
  public let executor: ExecutorName
  /// What is wrong with its configuration, worded for the operator.
  public let reason: String
}

/// All executors of a node, by name: the built-in ones and those of the configuration, which may replace them.
public struct Executors: Sendable {
  private let ownTable: [ExecutorName: Executor]
  /// Set for `jobs.confine: "auto"`.
  package var automatic: AutomaticConfinement?
  private var table: [ExecutorName: Executor] { automatic?.active?.ownTable ?? ownTable }
  /// The executors that run jobs as a user other than the node's.
  public let ofOtherUsers: [ExecutorName]
  /// The executors that isolate jobs, by another user or by a sandbox.
  public let isolating: [ExecutorName]
  /// The built-in executors that a runner may use only if it names them. Where other executors isolate their jobs,
  /// these would defeat that isolation by running unconfined as the node's own user.
  public let withheld: [ExecutorName]
  /// The executors available to a runner that names none; `nil` for all.
  package let allowedByDefault: Set<ExecutorName>?

  /// Resolves the users, wrappers and sandboxes of the built-in and configured executors.
  /// - Parameters:
  ///   - searchPath: the node's `PATH`, for the programs of wrappers.
  ///   - privatePaths: what no job in a sandbox may see: the node's data directory, its configuration, its keys.
  public init(
    _ configured: [ExecutorConfiguration] = [], searchPath: String = "/usr/local/bin:/usr/bin:/bin",
    privatePaths: [String] = []
  ) throws(InvalidExecutor) {
    try self.init(configured, searchPath: searchPath, privatePaths: privatePaths, confines: false, hiding: privatePaths)
  }

  /// - Parameters:
  ///   - confines: the default for the executors that do not set it.
  ///   - hiddenPaths: what no confined job may use.
  package init(
    _ configured: [ExecutorConfiguration], searchPath: String, privatePaths: [String], confines: Bool,
    hiding hiddenPaths: [String]
  ) throws(InvalidExecutor) {
    var table: [ExecutorName: Executor] = [.echo: .echo]
    var (ofOtherUsers, isolating): ([ExecutorName], [ExecutorName]) = ([], [])
    for configuration in Self.builtIn + configured {
      let process = try ProcessExecutor(
        configuration, searchPath: searchPath, privatePaths: privatePaths,
        confinement: configuration.confines ?? confines ? Confinement(hiding: hiddenPaths) : nil)
      table[configuration.name] = .process(process)
      if process.runsAsOtherUser { ofOtherUsers.append(configuration.name) }
      if process.runsAsOtherUser || process.isSandboxed { isolating.append(configuration.name) }
    }
    withheld = isolating.isEmpty ? [] : Self.builtIn.map(\.name).filter { !configured.map(\.name).contains($0) }
    ownTable = table
    self.ofOtherUsers = ofOtherUsers
    self.isolating = isolating
    allowedByDefault = withheld.isEmpty ? nil : Set(table.keys).subtracting(withheld)
  }

  /// Looks up an executor; `nil` if this node has none of that name.
  public subscript(name: ExecutorName) -> Executor? { table[name] }

  /// The names of all executors, sorted.
  public var names: [ExecutorName] { table.keys.sorted() }

  /// The isolation of each executor that starts a process.
  package var isolations: [ExecutorName: Isolation] {
    table.compactMapValues { if case .process(let process) = $0 { process.isolation } else { nil } }
  }

  package func names(isolatedAs level: Isolation) -> [ExecutorName] { isolations.filter { $1 == level }.keys.sorted() }

  /// The executors that run jobs in a sandbox, sorted by name.
  public var sandboxed: [ProcessExecutor] {
    names.compactMap { name in
      guard case .process(let process) = table[name], process.isSandboxed else { return nil }
      return process
    }
  }

  /// The controllers of control groups that the limits of executors need.
  public var controllers: Set<String> {
    table.values.reduce(into: []) {
      if case .process(let process) = $1 { $0.formUnion(process.configuration.limits.group.controllers) }
    }
  }

  package static let builtIn: [ExecutorConfiguration] = [.shell, .python]
}

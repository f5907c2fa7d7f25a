import JobModel

/// How an executor's child receives the payload.
public enum PayloadPassing: String, Sendable, CaseIterable {
  /// On standard input.
  case stdin
  /// As a file whose path replaces `{payload_file}` in the command.
  case file
  /// As the text that replaces `{payload}` in the command.
  case argument
}

/// Limits of an executor's children (setrlimit(2)); `nil` leaves the node's own.
public struct ResourceLimits: Hashable, Sendable {
  /// Address space (`RLIMIT_AS`), bytes.
  public var memoryBytes: Int?
  /// CPU time (`RLIMIT_CPU`), seconds.
  public var cpuSeconds: Int?
  /// Open file descriptors (`RLIMIT_NOFILE`).
  public var openFiles: Int?
  /// Processes and threads of the user (`RLIMIT_NPROC`).
  public var processes: Int?
  /// The limit on processes and threads if the executor sets none.
  ///
  /// It applies per job where a control group enforces it. Otherwise it is set as `RLIMIT_NPROC`, which counts all
  /// processes of the job's user together, and only for jobs that run as another user or in a sandbox.
  public static let defaultProcesses = 4096

  /// Bounds of the job's control group, for all its processes together.
  public var group: ControlGroups.Limits

  /// Creates limits; children inherit the node's own for omitted resources.
  public init(
    memoryBytes: Int? = nil, cpuSeconds: Int? = nil, openFiles: Int? = nil, processes: Int? = nil,
    group: ControlGroups.Limits = ControlGroups.Limits()
  ) {
    self.group = group
    self.memoryBytes = memoryBytes
    self.cpuSeconds = cpuSeconds
    self.openFiles = openFiles
    self.processes = processes
  }
}

/// An executor that runs a process, as the configuration names it.
public struct ExecutorConfiguration: Hashable, Sendable {
  /// The name by which jobs select this executor.
  public let name: ExecutorName
  /// Program and arguments; `{payload_file}` and `{payload}` are replaced.
  public var command: [String]
  /// How the child receives the job's payload.
  public var payload: PayloadPassing
  /// A command that confines each job, e.g. `["bwrap", …]`; empty for none.
  ///
  /// Its program is looked up when the node starts, and runs with the job's rights, without the job's variables. The
  /// launcher's path is appended to it, so that the wrapper starts a second launcher, which executes the job's command.
  /// The wrapper must keep descriptor 3 open, because the second launcher reads that command from it.
  public var wrapper: [String]
  /// Set for every job of this executor; a job's own `env_vars` come later and win.
  public var environment: [VariableName: String]
  /// The user that the child runs as; `nil` is the node's own.
  public var user: String?
  /// The resource limits applied to each job.
  public var limits: ResourceLimits
  /// Whether a job may gain privileges, as through setuid programs; `nil` allows it only if the job runs as the node's
  /// own user.
  public var allowsNewPrivileges: Bool?
  /// The sandbox for its jobs; `nil` for none. On a root node, sandboxed jobs without a `user` run as `nobody`.
  public var sandbox: SandboxSettings?
  /// Whether its jobs are confined, unless they have a sandbox or another user; `nil` follows `jobs.confine`.
  package var confines: Bool?

  /// Creates a configuration; `Executors` resolves its user, wrapper and sandbox later.
  public init(
    name: ExecutorName, command: [String], payload: PayloadPassing = .stdin, wrapper: [String] = [],
    environment: [VariableName: String] = [:], user: String? = nil, limits: ResourceLimits = ResourceLimits(),
    allowsNewPrivileges: Bool? = nil, sandbox: SandboxSettings? = nil
  ) {
    self.name = name
    self.command = command
    self.payload = payload
    self.wrapper = wrapper
    self.environment = environment
    self.user = user
    self.limits = limits
    self.allowsNewPrivileges = allowsNewPrivileges
    self.sandbox = sandbox
  }
}

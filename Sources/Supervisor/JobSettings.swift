import EventLoop
import Logging

/// What all runners of a node share.
public struct JobSettings: Sendable {
  public var node: NodeName
  /// Identity of the data directory; every child carries it (`Leftovers`).
  public var instance: String
  /// Bytes kept of each of a job's two output streams.
  public var maxOutputBytes: Int
  /// One start in so many goes to the job that has waited longest, whatever its priority; 0 for none.
  public var priorityAging: Int
  /// How many jobs of one caller may wait; `nil` for no bound.
  public var maxWaitingPerCaller: Int?
  /// How many bytes the payloads of these may have; `nil` for no bound.
  public var maxWaitingBytesPerCaller: Int?
  /// How many jobs of one caller may run at a time in a queue; `nil` for no bound.
  public var maxRunningPerCaller: Int?
  /// Between SIGTERM and SIGKILL.
  public var killGrace: Duration
  /// What children inherit of the node's environment: `PATH`, `HOME`, `LANG`, `TZ`.
  public var baseEnvironment: [VariableName: String]

  public init(
    node: NodeName, instance: String, maxOutputBytes: Int = 1 << 20, killGrace: Duration = .seconds(5),
    priorityAging: Int = 20, maxWaitingPerCaller: Int? = nil, maxWaitingBytesPerCaller: Int? = nil,
    maxRunningPerCaller: Int? = nil,
    baseEnvironment: [VariableName: String] = ["PATH": "/usr/local/bin:/usr/bin:/bin"]
  ) {
    self.node = node
    self.instance = instance
    self.maxOutputBytes = maxOutputBytes
    self.killGrace = killGrace
    self.priorityAging = priorityAging
    self.maxWaitingPerCaller = maxWaitingPerCaller
    self.maxWaitingBytesPerCaller = maxWaitingBytesPerCaller
    self.maxRunningPerCaller = maxRunningPerCaller
    self.baseEnvironment = baseEnvironment
  }

  /// What the node and its configuration give to all jobs of an executor.
  func environment(of executor: ProcessExecutor) -> [VariableName: String] {
    var variables = baseEnvironment
    if let home = executor.home { variables["HOME"] = home }
    return variables.merging(executor.configuration.environment) { $1 }
  }

  /// Later sources win, the node's own names last of all.
  func environment(of job: Job, _ executor: ProcessExecutor, runner: RunnerName) -> [VariableName: String] {
    var variables = environment(of: executor)
    variables.merge(job.environment) { $1 }
    if let trace = job.options?.trace, variables["TRACEPARENT"] == nil { variables["TRACEPARENT"] = trace.text }
    variables["HERO_JOB_ID"] = job.id.rawValue
    variables["HERO_RUNNER"] = runner.rawValue
    variables["HERO_NODE"] = node.rawValue
    variables[Job.callerVariable] = job.callerID
    variables[Job.contextVariable] = job.contextID
    variables[Leftovers.instanceVariable] = instance
    return variables
  }
}

/// The parts that a runner works with, put together once by the composition root.
public final class RunnerContext: Sendable {
  public let loop: EventLoop
  public let store: any JobStore
  public let executors: Executors
  public let settings: JobSettings
  public let processes: ProcessGuard
  let launcher: Launcher
  let groups: ControlGroups?
  let workspaces: Workspaces
  public let logger: Logger
  /// What was said of runners at run time.
  public let overrides: RunnerDirectory
  /// The schedules of the cluster.
  public let schedules: ScheduleDirectory
  /// What nodes say of themselves.
  public let labels: LabelDirectory
  /// The store, if all nodes of a cluster share it.
  let shared: (any SharedJobStore)?
  /// The store, if it is this node's alone.
  let embedded: (any EmbeddedJobStore)?
  let held: HeldJobs
  let dependencies: JobDependencies
  let gate: StartGate
  let measurements = JobMeasurements()
  let callers = SharedCallerLoads()

  /// - Parameter groups: for the jobs; `nil` where the node may not make any.
  public init(
    loop: EventLoop, store: any JobStore, executors: Executors, settings: JobSettings, processes: ProcessGuard,
    launcher: Launcher, groups: ControlGroups? = nil, workspaces: Workspaces, logger: Logger,
    overrides: RunnerDirectory = RunnerDirectory(), schedules: ScheduleDirectory = ScheduleDirectory(),
    labels: LabelDirectory = LabelDirectory()
  ) {
    self.loop = loop
    self.store = store
    self.executors = executors
    self.settings = settings
    self.processes = processes
    self.launcher = launcher
    self.groups = groups
    self.workspaces = workspaces
    self.logger = logger
    self.overrides = overrides
    self.schedules = schedules
    self.labels = labels
    shared = store as? any SharedJobStore
    embedded = store as? any EmbeddedJobStore
    held = HeldJobs(loop: loop)
    dependencies = JobDependencies(loop: loop)
    gate = StartGate(loop: loop, logger: logger)
  }
}

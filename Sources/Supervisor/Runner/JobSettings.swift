import EventLoop
import Logging

/// The settings that apply to the jobs of all runners of a node.
public struct JobSettings: Sendable {
  /// This node's name, which jobs see as `HERO_NODE`.
  public var node: NodeName
  /// Identity of the data directory; set in each job's environment so that `Orphans` can find its processes.
  public var instance: String
  /// Bytes kept of each of a job's two output streams.
  public var maxOutputBytes = 1 << 20
  /// Keeps low priorities from starving: once in this many starts, a queue takes its oldest waiting job, whatever its
  /// priority. 0 disables this.
  public var priorityAging = 20
  /// How many jobs of one caller may wait; `nil` for no bound.
  public var maxWaitingPerCaller: Int?
  /// The maximum total payload size of one caller's waiting jobs; `nil` for no bound.
  public var maxWaitingBytesPerCaller: Int?
  /// How many jobs of one caller may run at a time in a queue; `nil` for no bound.
  public var maxRunningPerCaller: Int?
  /// How many steps the node's event log keeps (`retention.events`). The default is the smallest allowed value.
  public var retainedEvents = 1000
  /// The grace period between SIGTERM and SIGKILL.
  public var killGrace = Duration.seconds(5)
  /// What children inherit of the node's environment: `PATH`, `HOME`, `LANG`, `TZ`.
  public var baseEnvironment: [VariableName: String] = ["PATH": "/usr/local/bin:/usr/bin:/bin"]

  /// Creates settings, by default without per-caller limits.
  public init(node: NodeName, instance: String) {
    self.node = node
    self.instance = instance
  }

  /// Returns the variables common to all jobs of an executor.
  func environment(of executor: ProcessExecutor) -> [VariableName: String] {
    var variables = baseEnvironment
    if let home = executor.home { variables["HOME"] = home }
    return variables.merging(executor.configuration.environment) { $1 }
  }

  /// Returns a job's full environment: its variables override the executor's, and those that the node sets override
  /// both.
  func environment(of job: Job, _ executor: ProcessExecutor, runner: RunnerName) -> [VariableName: String] {
    var variables = environment(of: executor)
    variables.merge(job.environment) { $1 }
    if let trace = job.options?.trace, variables["TRACEPARENT"] == nil { variables["TRACEPARENT"] = trace.text }
    variables["HERO_JOB_ID"] = job.id.rawValue
    variables["HERO_RUNNER"] = runner.rawValue
    variables["HERO_NODE"] = node.rawValue
    variables[Job.callerVariable] = job.callerID
    variables[Job.contextVariable] = job.contextID
    variables[Orphans.instanceVariable] = instance
    return variables
  }
}

/// The parts that a runner works with, put together once by the composition root.
public final class RunnerContext: Sendable {
  /// The event loop on which the runners execute.
  public let loop: EventLoop
  /// The job store, embedded or shared.
  public let store: any JobStore
  /// The executors available on this node.
  public let executors: Executors
  /// The node-wide job settings.
  public let settings: JobSettings
  /// Ensures that the processes of jobs do not outlive the node.
  public let processes: ProcessGuard
  /// The loop as the executor of a node's actors. Stored, because every call of one reads it.
  let serialExecutor: UnownedSerialExecutor
  let launcher: Launcher
  /// The cgroups for jobs; `nil` if the node cannot create any.
  let groups: ControlGroups?
  let workspaces: Workspaces
  /// The logger for runners, queues and jobs.
  public let logger: Logger
  /// Runner settings changed at run time.
  public let overrides: RunnerDirectory
  /// The schedules of the cluster.
  public let schedules: ScheduleDirectory
  /// The labels that nodes advertise.
  public let labels: LabelDirectory
  let lifecycle = NodeLifecycle()
  /// Tasks that end when the node shuts down, before it leaves its cluster.
  let tasks: BackgroundTasks
  /// The jobs that this node's runners are responsible for; unrelated to a queue being on hold.
  let held: HeldJobs
  let dependencies: JobDependencies
  /// Decides which queues may start jobs and which are on hold.
  let gate: StartGate
  let measurements = JobMeasurements()
  /// Tracks the waiting jobs of each caller, for the per-caller limits.
  let callers = SharedCallerLoads()

  /// Creates the context, and with it the state that a node's runners share.
  /// - Parameter groups: the control groups for jobs; `nil` if the node cannot create any.
  public init(
    loop: EventLoop, store: any JobStore, executors: Executors, settings: JobSettings, processes: ProcessGuard,
    launcher: Launcher, groups: ControlGroups? = nil, workspaces: Workspaces, logger: Logger,
    overrides: RunnerDirectory = RunnerDirectory(), schedules: ScheduleDirectory = ScheduleDirectory(),
    labels: LabelDirectory = LabelDirectory()
  ) {
    self.loop = loop
    serialExecutor = loop.asUnownedSerialExecutor()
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
    tasks = BackgroundTasks(on: loop)
    held = HeldJobs(loop: loop)
    dependencies = JobDependencies(loop: loop)
    gate = StartGate(loop: loop, logger: logger)
  }

  var node: NodeName { settings.node }

  /// Fails a job that no runner executes. A job that has already ended stays as it is.
  /// - Returns: the store's error if it has refused the step.
  @discardableResult
  func fail(_ id: JobID, _ reason: String) async -> JobStoreError? {
    let step = JobTransition.finish(.failed, .error(reason), nil, at: .now)
    let record: JobRecord
    do { record = try await store.transition(id, step) } catch { return error }
    logEnd(of: record, reason: reason)
    await dependencies.noteEnded(record)
    return nil
  }

  /// Fails many jobs that no runner executes. The writes are concurrent, so that the store can share commits.
  /// - Returns: `JobStoreError.unavailable` if some are left for that reason. Other refusals mean that a job has ended, is
  ///   gone or belongs to another node.
  @discardableResult
  func fail(_ ids: [JobID], _ reason: String) async -> JobStoreError? {
    let errors: [JobStoreError?] = await ids.concurrentMap(atOnce: 256) { await self.fail($0, reason) }
    for error in errors { if case .unavailable? = error { return error } }
    return nil
  }
}

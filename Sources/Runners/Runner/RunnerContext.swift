import EventLoop
import Logging

/// What the composition root gives to `RunnerRegistry`, which unpacks it. No part below the registry keeps it.
public final class RunnerContext: Sendable {
  /// The event loop on which the runners execute.
  public let loop: EventLoop
  /// The job store, embedded or shared.
  package let store: any FullJobStore
  /// The executors available on this node.
  public let executors: Executors
  /// The node-wide job settings.
  public let settings: JobSettings
  /// Ensures that the processes of jobs do not outlive the node.
  public let processes: ProcessGuard
  package let workspaces: Workspaces
  /// The logger for runners, queues and jobs.
  public let logger: Logger
  /// Runner settings changed at run time.
  public let catalog: CatalogDirectory
  /// The schedules of the cluster.
  public let schedules: ScheduleDirectory
  /// The labels that nodes advertise.
  public let labels: LabelDirectory
  package let lifecycle = NodeLifecycle()
  /// Tasks that end when the node shuts down, before it leaves its cluster.
  package let tasks: BackgroundTasks
  /// The jobs that this node's runners are responsible for; unrelated to a queue being on hold.
  let held: HeldJobs
  package let dependencies: JobDependencies
  let uniqueKeys: UniqueKeys
  let ends: JobEndRecorder
  let failingJobs = FailingJobs()
  package let rates: RateLedger
  /// Decides which queues may start jobs and which are on hold.
  package let gate: StartGate
  package let measurements = JobMeasurements()
  /// Tracks the waiting jobs of each caller, for the per-caller limits.
  let callers: CallerLimits
  package let execution: NodeExecution
  package let events = RunnerEvents()

  /// Creates the state that a node's runners share.
  /// - Parameter groups: the control groups for jobs; `nil` if the node cannot create any.
  package init(
    loop: EventLoop, store: any FullJobStore, executors: Executors, settings: JobSettings, processes: ProcessGuard,
    launcher: Launcher, groups: ControlGroups? = nil, workspaces: Workspaces, logger: Logger,
    catalog: CatalogDirectory = CatalogDirectory(), schedules: ScheduleDirectory = ScheduleDirectory(),
    labels: LabelDirectory = LabelDirectory()
  ) {
    self.loop = loop
    self.store = store
    self.executors = executors
    self.settings = settings
    self.processes = processes
    self.workspaces = workspaces
    self.logger = logger
    self.catalog = catalog
    self.schedules = schedules
    self.labels = labels
    let tasks = BackgroundTasks(on: loop)
    self.tasks = tasks
    uniqueKeys = UniqueKeys(store: store, loop: loop)
    held = HeldJobs(loop: loop)
    callers = CallerLimits(settings, store: store)
    let engine = WorkExecution(
      loop: loop, executors: executors, settings: settings, processes: processes, launcher: launcher, groups: groups,
      workspaces: workspaces)
    execution = NodeExecution(
      engine, executors: executors, processes: processes, settings: settings, tasks: tasks, on: loop, logger: logger)
    dependencies = JobDependencies(loop: loop)
    ends = JobEndRecorder(
      node: settings.node, store: store, dependencies: dependencies, measurements: measurements, logger: logger
    ) { [failingJobs] in failingJobs.noteEnd(of: $0, $1, at: .now) }
    rates = RateLedger(store: store, tasks: tasks, loop: loop, logger: logger)
    gate = StartGate(loop: loop, logger: logger)
  }

  package var node: NodeName { settings.node }
}

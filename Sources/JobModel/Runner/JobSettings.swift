import JobFiles

/// The settings that apply to the jobs of all runners of a node.
public struct JobSettings: Sendable {
  /// This node's name, which jobs see as `HERO_NODE`.
  public var node: NodeName
  /// Identity of the data directory; set in each job's environment so that `Orphans` can find its processes.
  public var instance: String
  /// Bytes kept of each of a job's two output streams.
  public var maxOutputBytes = 1 << 20
  /// Standard output beyond this size is only in the log, since no response could carry it as a result.
  package var maxResultBytes = Int.max
  package var fileLimits = FileLimits()
  /// How long an upload is kept for a job to use it.
  package var uploadTime = Duration.seconds(3600)
  /// The most jobs that the node executes at once. If `nil`, only those of cluster runners are capped, at one per CPU.
  package var slots: Int?
  /// What the node has for jobs and services. CPUs and memory are detected unless they are set.
  package var resources = NodeResources()
  /// Whether a job that declares only other resources is told that it has none of the node's GPUs.
  package var hidesUnrequestedGPUs = true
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
  /// Where jobs' secrets come from; `nil` in a remote worker, which receives them with each job.
  package var secrets: (any SecretSource)?
  /// Where a copy of all output goes; `nil` without `log.output_file`.
  package var outputSink: (any OutputSink)?
  /// Tells a program that has an API key of its own how to reach this node; `nil` in a remote worker.
  package var nodeRoute: (any NodeRoute)?
  /// What children inherit of the node's environment: `PATH`, `HOME`, `LANG`, `TZ`.
  public var baseEnvironment: [VariableName: String] = ["PATH": "/usr/local/bin:/usr/bin:/bin"]

  /// Creates settings, by default without per-caller limits.
  public init(node: NodeName, instance: String) {
    self.node = node
    self.instance = instance
  }

}

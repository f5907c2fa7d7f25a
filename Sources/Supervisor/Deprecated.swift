import Cluster

// Names of earlier releases, kept so that programs written against them still compile.

@available(*, deprecated, renamed: "Orphans")
public typealias Leftovers = Orphans

extension Name {
  @available(*, deprecated, message: "Use init(_:), which throws the reason.")
  public init?(rawValue: String) { try? self.init(rawValue) }
}

extension Job {
  @available(*, deprecated, message: "Pass an environment whose keys are VariableName values.")
  @_disfavoredOverload
  public convenience init(
    id: JobID, callerID: String, contextID: String, payload: String, runner: RunnerName, executor: ExecutorName,
    timeoutSeconds: Double = 0, environment: [String: String]
  ) {
    self.init(
      id: id, callerID: callerID, contextID: contextID, payload: payload, runner: runner, executor: executor,
      timeoutSeconds: timeoutSeconds, environment: variables(environment))
  }
}

extension ExecutorConfiguration {
  @available(*, deprecated, message: "Pass an environment whose keys are VariableName values.")
  @_disfavoredOverload
  public init(
    name: ExecutorName, command: [String], payload: PayloadPassing = .stdin, wrapper: [String] = [],
    environment: [String: String], user: String? = nil, limits: ResourceLimits = ResourceLimits()
  ) {
    self.init(
      name: name, command: command, payload: payload, wrapper: wrapper, environment: variables(environment), user: user,
      limits: limits)
  }
}

private func variables(_ environment: [String: String]) -> [VariableName: String] {
  Dictionary(uniqueKeysWithValues: environment.map { (VariableName(trusted: $0.key), $0.value) })
}

extension Executors {
  @available(*, deprecated, message: "Use ofOtherUsers.")
  public var haveOtherUsers: Bool { !ofOtherUsers.isEmpty }
}

extension SupervisorError {
  @available(*, deprecated, renamed: "stopping")
  public static var draining: Self { .stopping }
}

extension ClusterStatus {
  @available(*, deprecated, renamed: "jobsToTransfer")
  public var jobsToHandOver: Int { jobsToTransfer }
}

extension RunnerStatus {
  @available(*, deprecated, message: "Use ended.completed.")
  public var completed: Int { ended.completed }

  @available(*, deprecated, message: "Use ended.failed.")
  public var failed: Int { ended.failed }

  @available(*, deprecated, message: "Use ended.timeout.")
  public var timeout: Int { ended.timeout }
}

extension Runner {
  @available(*, deprecated, message: "Use RunnerRegistry.status(_:).")
  public func status() async -> RunnerStatus { await status(queued: queue.count) }

  @available(*, deprecated, message: "Use RunnerRegistry.output(_:of:_:).")
  public func liveOutput(_ id: JobID) async -> JobOutput? {
    await held.holder(of: id)?.process(of: id)?.output
  }
}

@available(*, deprecated, message: "Use OutputPart.")
public struct LiveOutput: Hashable, Sendable {
  public let output: JobOutput
  public let isFinal: Bool
}

extension RunnerRegistry {
  @available(*, deprecated, renamed: "init(context:configured:preferences:system:)")
  public init(
    context: RunnerContext, configured: [RunnerSettings] = [], wishes: [QueueName: NodeName],
    system: ClusterSystem? = nil
  ) {
    self.init(context: context, configured: configured, preferences: wishes, system: system)
  }

  @available(*, deprecated, message: "A registry is clustered if it was created with a ClusterSystem.")
  public nonisolated var isClustered: Bool { router.isClustered }

  @available(*, deprecated, message: "Calls throw SupervisorError.stopping during shutdown.")
  public var isDraining: Bool { context.lifecycle.phase >= .leaving }

  @available(*, deprecated, renamed: "handle(_:)")
  public nonisolated func happened(_ event: ClusterNode.Event) { handle(event) }

  @available(*, deprecated, renamed: "shutDown(within:)")
  public func drain(for time: Duration) async { await shutDown(within: time) }

  @available(*, deprecated, message: "Use output(_:of:_:), which reads a range.")
  public func output(_ id: JobID) async throws(SupervisorError) -> LiveOutput {
    let head = try await output(id, OutputRequest(stdout: 0, stderr: 0, limit: 1 << 30))
    // A range ends where bytes were dropped, so the tail of a truncated stream takes a second read.
    var request = OutputRequest(
      stdout: head.stdout.isAtEnd ? nil : head.stdout.bytes.count,
      stderr: head.stderr.isAtEnd ? nil : head.stderr.bytes.count, limit: 1 << 30)
    request.wanted = head.attempt
    let tail = try await output(id, request)
    let whole = JobOutput(
      stdout: head.stdout.bytes + tail.stdout.bytes, stderr: head.stderr.bytes + tail.stderr.bytes,
      stdoutDropped: max(head.stdout.dropped, tail.stdout.dropped),
      stderrDropped: max(head.stderr.dropped, tail.stderr.dropped), stdoutTailBytes: tail.stdout.bytes.count,
      stderrTailBytes: tail.stderr.bytes.count)
    return LiveOutput(output: whole, isFinal: head.isFinal)
  }
}

extension ExportPart {
  @available(*, deprecated, renamed: "queuedOrRunning")
  public static var inLine: Self { .queuedOrRunning }
}

extension ExportPage {
  @available(*, deprecated, renamed: "init(_:of:isLastOfPart:lastPlace:)")
  public init(_ jobs: [ExportedJob], of part: ExportPart, isWhole: Bool, lastPlace: [Int64]) {
    self.init(jobs, of: part, isLastOfPart: isWhole, lastPlace: lastPlace)
  }
}

extension SharedJobStore {
  @available(*, deprecated, renamed: "abandonWrites()")
  public func giveUp() async { await abandonWrites() }

  @available(*, deprecated, message: "Use recoverRunning(_:abandoned:).")
  public func recoverRunning(_ runners: [RunnerSettings]) async throws(JobStoreError) {
    try await recoverRunning(runners, abandoned: [])
  }
}

extension SharedStoreStatus {
  @available(*, deprecated, renamed: "connectionsMade")
  public var reconnections: Int { connectionsMade }

  @available(*, deprecated, renamed: "init(leaseRemaining:connectionsMade:schema:knownSchema:)")
  public init(leaseRemaining: Duration?, reconnections: Int, schema: Int, knownSchema: Int) {
    self.init(leaseRemaining: leaseRemaining, connectionsMade: reconnections, schema: schema, knownSchema: knownSchema)
  }
}

import ExactText

/// What a client asks to be run: the API's `Job` schema without its two timestamps, which the node sets.
///
/// Two jobs with equal fields are the same job, so creating one again is harmless; the same id with other fields is
/// a conflict. A job is immutable, and a class so that the many copies of its record share one allocation.
public final class Job: Hashable, Sendable {
  /// The maximum number of environment variables of a new job.
  public static let maximumVariables = 1000
  /// The longest timeout, a year. It keeps clock arithmetic from overflowing.
  package static let maximumTimeoutSeconds = 31_536_000.0

  /// Identifies the job; unique within one store.
  public let id: JobID
  /// Identifies the client, for filters and per-caller limits.
  public let callerID: String
  /// The client's context, by which jobs can be filtered.
  public let contextID: String
  /// The executor's input, such as a script.
  public let payload: String
  /// The runner whose queue receives the job.
  public let runner: RunnerName
  /// Selects how the payload is run.
  public let executor: ExecutorName
  /// Seconds, fractions allowed; 0 means the runner's default.
  public let timeoutSeconds: Double
  /// Variables for the job's process, which override the executor's.
  public let environment: [VariableName: String]
  /// The scheduling and retry options; `nil` if all have their defaults.
  public var options: JobOptions? { rareOptions.value }
  private let rareOptions: Rare<JobOptions>

  /// Creates a job, normalizing `.plain` options to `nil`.
  public init(
    id: JobID, callerID: String, contextID: String, payload: String, runner: RunnerName, executor: ExecutorName,
    timeoutSeconds: Double = 0, environment: [VariableName: String] = [:], options: JobOptions? = nil
  ) {
    self.id = id
    self.callerID = callerID
    self.contextID = contextID
    self.payload = payload
    self.runner = runner
    self.executor = executor
    self.timeoutSeconds = timeoutSeconds
    self.environment = environment
    rareOptions = if let options, options != .plain { .some(options) } else { .none }
  }

  public static func == (a: Job, b: Job) -> Bool {
    if a === b { return true }
    return a.id == b.id && a.runner == b.runner && a.executor == b.executor
      && a.submittedTimeout == b.submittedTimeout
      && a.callerID.isExactly(b.callerID) && a.contextID.isExactly(b.contextID) && a.payload.isExactly(b.payload)
      && a.environment.count == b.environment.count
      && a.environment.allSatisfy { name, value in b.environment[name]?.isExactly(value) ?? false }
      && (a.rareOptions == b.rareOptions || untraced(a.options) == untraced(b.options))
  }

  /// The timeout that identifies the job, so that its submission can be repeated after a retry with a longer one.
  var submittedTimeout: Double { rareOptions.value?.submittedTimeout.value ?? timeoutSeconds }

  /// Returns the same job with another timeout.
  package func retried(timeoutSeconds: Double) -> Job {
    var options = options ?? .plain
    options.submittedTimeout = .some(submittedTimeout)
    return with(timeoutSeconds: timeoutSeconds, options: options)
  }

  /// Returns a copy in which the given fields are replaced.
  package func with(
    id: JobID? = nil, payload: String? = nil, executor: ExecutorName? = nil, timeoutSeconds: Double? = nil,
    environment: [VariableName: String]? = nil, options: JobOptions? = nil
  ) -> Job {
    Job(
      id: id ?? self.id, callerID: callerID, contextID: contextID, payload: payload ?? self.payload, runner: runner,
      executor: executor ?? self.executor, timeoutSeconds: timeoutSeconds ?? self.timeoutSeconds,
      environment: environment ?? self.environment, options: options ?? self.options)
  }

  /// Strips the trace context for comparison: a call retried in another span or trace is still the same job.
  private static func untraced(_ options: JobOptions?) -> JobOptions {
    (options ?? .plain).identifying
  }

  /// Hashes only the ID, which nearly always identifies the job.
  public func hash(into hasher: inout Hasher) { hasher.combine(id) }
}

import ExactText
import Gossip
import JobModel

/// Runner settings changed at run time. A `nil` field falls back to the configuration and the defaults. Overrides are a
/// replicated record, so every node knows them and they survive the loss of any node.
public struct RunnerOverrides: Hashable, Sendable {
  /// How many jobs may run at a time.
  public var concurrency: Int?
  /// The executors that jobs may use.
  public var executors: Set<ExecutorName>?
  /// What happens to a running job when its node dies.
  public var onNodeLoss: NodeLossPolicy?
  /// The attempt limit, retry conditions and backoff; each falls back separately.
  public var retry = RetryPolicy()
  /// The timeout for jobs that set none; 0 means no limit.
  public var defaultTimeoutSeconds: Double?
  /// Whether the owner, remote workers or both execute the jobs.
  public var workers: RunnerWorkers?
  /// How long a remote worker's lease lasts without renewal.
  public var leaseSeconds: Int?
  /// The rate limit on job starts.
  public var rate: StartRate?
  /// Label terms that the owner must satisfy.
  public var required: [NodeTerm]?
  /// Label terms that placement tries to satisfy.
  public var preferred: [NodeTerm]?
  /// What each job needs on a node.
  package var resources: ResourceAmounts?
  /// The most that a job may ask for.
  package var maxResources: ResourceAmounts?
  /// Whether the runner accepts jobs but starts none.
  public var isPaused = false
  /// The cluster's defaults when the runner was created. A setting that is cleared returns to them.
  var inherited = RunnerDefaults()

  /// Creates a value that overrides nothing.
  public init() {}

  /// Copies a runner's effective settings, whether overridden or not, so that the API can report them (`runner.get`).
  public init(_ settings: RunnerSettings, isPaused: Bool) {
    concurrency = settings.concurrency
    executors = settings.executors
    onNodeLoss = settings.onNodeLoss
    retry = RetryPolicy(maxAttempts: settings.maxAttempts, conditions: settings.retryOn, backoff: settings.backoff)
    defaultTimeoutSeconds = settings.defaultTimeoutSeconds
    workers = settings.workers
    leaseSeconds = settings.leaseSeconds
    rate = settings.rate
    resources = settings.resources.isEmpty ? nil : settings.resources
    maxResources = settings.maxResources.isEmpty ? nil : settings.maxResources
    required = settings.nodes.required.isEmpty ? nil : settings.nodes.required
    preferred = settings.nodes.preferred.isEmpty ? nil : settings.nodes.preferred
    self.isPaused = isPaused
  }

  /// The configured settings with these on top. Overrides can only narrow the executors: the configuration decides
  /// with which privileges jobs run, and no API key may raise them.
  /// - Parameter withheld: the executors that a runner may use only if its configuration names them.
  package func applied(to settings: RunnerSettings, withheld: [ExecutorName]) -> RunnerSettings {
    var settings = settings
    settings.concurrency = concurrency ?? settings.concurrency
    if let executors {
      settings.executors = settings.executors?.intersection(executors) ?? executors.subtracting(withheld)
    }
    settings.onNodeLoss = onNodeLoss ?? settings.onNodeLoss
    settings.maxAttempts = retry.maxAttempts ?? settings.maxAttempts
    settings.retryOn = retry.conditions ?? settings.retryOn
    settings.backoff = retry.backoff ?? settings.backoff
    settings.defaultTimeoutSeconds = defaultTimeoutSeconds ?? settings.defaultTimeoutSeconds
    settings.workers = workers ?? settings.workers
    if settings.workers == .cluster, concurrency == nil, settings.concurrency == 1, !settings.isSerial {
      settings.concurrency = RunnerSettings.maximumConcurrency
    }
    if let leaseSeconds { settings.leaseSeconds = leaseSeconds }
    settings.rate = rate ?? settings.rate
    settings.resources = resources ?? settings.resources
    settings.maxResources = maxResources ?? settings.maxResources
    settings.nodes.required = required ?? settings.nodes.required
    settings.nodes.preferred = preferred ?? settings.nodes.preferred
    return settings
  }
}

extension RunnerOverrides {
  /// The encoded form: one `key=value` line per override. Lists are tab-separated; no name contains tabs or newlines.
  public var text: String {
    var lines: [String] = []
    if let concurrency { lines.append("concurrency=\(concurrency)") }
    if let executors { lines.append("executors=\(executors.sorted().map(\.rawValue).joined(separator: "\t"))") }
    if let onNodeLoss { lines.append("on_node_loss=\(onNodeLoss.rawValue)") }
    if let defaultTimeoutSeconds { lines.append("default_timeout_seconds=\(defaultTimeoutSeconds)") }
    if let workers { lines.append("workers=\(workers.rawValue)") }
    if let leaseSeconds { lines.append("lease_seconds=\(leaseSeconds)") }
    if let rate { lines.append("rate=\(rate.text)") }
    for (name, terms) in [("require", required), ("prefer", preferred)] {
      if let terms { lines.append("\(name)=\(terms.map(\.text).joined(separator: "\t"))") }
    }
    if let resources { lines.append("resources=\(resources.stored)") }
    if let maxResources { lines.append("max_resources=\(maxResources.stored)") }
    if isPaused { lines.append("paused=1") }
    if let workers = inherited.workers { lines.append("inherited_workers=\(workers.rawValue)") }
    if let concurrency = inherited.concurrency { lines.append("inherited_concurrency=\(concurrency)") }
    return (lines + retry.words).joined(separator: "\n")
  }

  /// Parses `text`, ignoring keys that only newer nodes know.
  public init(text: String) {
    for (name, value) in text.assignments(separatedBy: "\n") {
      switch ExactText(name) {
      case "concurrency": concurrency = Int(value).map { max($0, 1) }
      case "executors": executors = Set(value.fields(separatedBy: "\t").map(ExecutorName.init(trusted:)))
      case "on_node_loss": onNodeLoss = NodeLossPolicy(exactly: value)
      case "default_timeout_seconds": defaultTimeoutSeconds = Double(value)
      case "workers": workers = RunnerWorkers(exactly: value)
      case "lease_seconds": leaseSeconds = Int(value).flatMap { JobLease.lengths.contains($0) ? $0 : nil }
      case "require": required = value.fields(separatedBy: "\t").compactMap { NodeTerm($0) }
      case "prefer": preferred = value.fields(separatedBy: "\t").compactMap { NodeTerm($0) }
      case "rate": rate = StartRate(text: value)
      case "resources": resources = ResourceAmounts(stored: value)
      case "max_resources": maxResources = ResourceAmounts(stored: value)
      case "paused": isPaused = true
      case "inherited_workers": inherited.workers = RunnerWorkers(exactly: value)
      case "inherited_concurrency": inherited.concurrency = Int(value).map { max($0, 1) }
      default: retry.read(name, value)
      }
    }
  }

  /// Whether parsing a record's body loses none of the settings that this version knows.
  package static func canRead(_ body: [UInt8]) -> Bool {
    guard let text = String(validating: body, as: UTF8.self) else { return false }
    let given = text.assignments(separatedBy: "\n")
    let parsed = Dictionary(Self(text: text).text.assignments(separatedBy: "\n").map { ($0.name, $0.value) }) { $1 }
    return given.count == text.fields(separatedBy: "\n").count
      && given.allSatisfy { name, value in
        !fields.contains(name) || parsed[name]?.fields(separatedBy: "\t").count == value.fields(separatedBy: "\t").count
      }
  }
}

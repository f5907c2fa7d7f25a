import EventLoop
import Supervisor
import Synchronization

/// Counts calls and renders the node's metrics in the Prometheus text format.
public final class Metrics: Sendable {
  /// The calls of one method.
  private final class Calls: Sendable {
    let successes = Histogram(.short)
    /// Durations by error code. The codes are not known in advance, hence the lock; successful calls never take it.
    let errors = Mutex<[Int: Histogram]>([:])

    /// Durations by code, with 0 for success.
    var outcomes: [(code: Int, times: Histogram)] {
      let found = [(0, successes)] + errors.withLock { $0 }.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
      return found.filter { $0.1.count > 0 }
    }
  }

  private let calls: [String: Calls]
  /// Counts of calls without a known method, by error code.
  private let unknown = Mutex<[Int: Int]>([:])
  private let registry: RunnerRegistry
  /// Collects the metrics of other components, such as the server and the store.
  private let others: @Sendable () async -> [Family]

  /// How many runners get their own samples; the rest are summed without a runner label.
  static let maximumRunners = 500

  /// Label names and values, in output order.
  public typealias Labels = [(String, String)]

  /// One value of a metric with its labels.
  public typealias Sample = (labels: Labels, value: Double)

  /// One metric with its samples.
  public struct Family: Sendable {
    /// The full metric name, such as `hero_runners`.
    public let name: String
    /// The Prometheus type: `counter`, `gauge` or `histogram`.
    public let type: String
    /// The text of the `# HELP` line.
    public let help: String
    /// One value per label set; empty for a histogram.
    public let samples: [Sample]
    fileprivate var histograms: [(labels: Labels, reading: Histogram.Reading)] = []

    /// Creates a counter or gauge with labeled samples.
    public init(_ name: String, _ type: String, _ help: String, _ samples: [Sample]) {
      self.name = name
      self.type = type
      self.help = help
      self.samples = samples
    }
    /// Creates a counter or gauge with one unlabeled sample.
    public init(_ name: String, _ type: String, _ help: String, _ value: Double) {
      self.init(name, type, help, [([], value)])
    }
    /// Takes a snapshot of labeled histograms of durations, in seconds.
    public init(_ name: String, _ help: String, _ histograms: [(labels: Labels, times: Histogram)]) {
      self.init(name, "histogram", help, [])
      self.histograms = histograms.map { ($0.labels, $0.times.reading) }
    }
    /// Takes a snapshot of one unlabeled histogram of durations, in seconds.
    public init(_ name: String, _ help: String, _ times: Histogram) { self.init(name, help, [([], times)]) }
    /// Counters with the label `outcome`.
    init<Outcome: RawRepresentable<String>>(_ name: String, _ help: String, outcomes: Tally<Outcome>) {
      self.init(name, "counter", help, outcomes.all.map { ([("outcome", $0.label.rawValue)], Double($0.count)) })
    }
  }

  /// Creates the metrics of a node. Each scrape calls `others` for the metrics of other components.
  /// - Parameter methods: the names under which calls are counted.
  public init(
    registry: RunnerRegistry, methods: [String], others: @escaping @Sendable () async -> [Family]
  ) {
    self.registry = registry
    calls = Dictionary(uniqueKeysWithValues: methods.map { ($0, Calls()) })
    self.others = others
  }

  /// Records a call. `method` is `nil` for an unknown method, and `code` is `nil` on success.
  /// - Parameter time: how long it took.
  public func count(method: String?, code: Int?, time: Duration = .zero) {
    guard let calls = method.flatMap({ calls[$0] }) else {
      return unknown.withLock { $0[code ?? 0, default: 0] += 1 }
    }
    guard let code else { return calls.successes.add(time) }
    calls.errors.withLock { errors in
      let times = errors[code] ?? Histogram(.short)
      times.add(time)
      errors[code] = times
    }
  }

  /// Renders the response body of `GET /metrics`.
  func exposition() async -> [UInt8] {
    var families = RunnerFamilies(await registry.runners.localStatuses(), maximum: Self.maximumRunners).families
    families += await jobFamilies()
    families += await registry.survey.resourceLoad.families
    families += callFamilies()
    families += await others()
    return Array(families.map(Self.text).joined().utf8)
  }

  private func jobFamilies() async -> [Family] {
    let starts = await registry.gate.statistics
    func perReason(_ counts: [String: Int]) -> [Sample] {
      counts.sorted { $0.key < $1.key }.map { ([("reason", $0.key)], Double($0.value)) }
    }
    let jobs = registry.context.measurements
    let age = await registry.survey.oldestQueuedJob().map { Timestamp.now.milliseconds - $0.milliseconds } ?? 0
    return [
      Family(
        "hero_jobs_oldest_queued_seconds", "gauge",
        "Age of the oldest job at the head of a queue; 0 when none waits.", Double(max(0, age)) / 1000),
      Family("hero_job_wait_seconds", "From the creation of jobs to their first start.", jobs.waiting),
      Family("hero_job_run_seconds", "From the last start of jobs to their end.", jobs.running),
      Family(
        "hero_job_launch_seconds", "Time from committing a job's start until a launcher has it.", jobs.launching),
      Family(
        "hero_launcher_reuses_total", "counter", "Jobs that were handed to a launcher that had run another job.",
        Double(await registry.launcherReuses)),
      Family(
        "hero_slots", "gauge", "Jobs that this node can execute at once.", Double(await registry.survey.slotUsage.total)
      ),
      Family(
        "hero_slots_used", "gauge", "Jobs that this node executes, for any owner.",
        Double(await registry.survey.slotUsage.used)),
      Family("hero_job_attempts_total", "counter", "Starts of jobs.", Double(jobs.attempts.all)),
      Family("hero_work_leases_total", "Leases of peers and remote workers, by how they ended.", outcomes: jobs.leases),
      Family(
        "hero_runners_paused", "gauge", "Runners of the cluster that are paused.",
        Double(registry.catalog.all.values.count(where: \.isPaused))),
      Family(
        "hero_runners_with_parked_jobs", "gauge", "Runners of this node that have more blocked jobs than they watch.",
        Double(await registry.runnersWithParkedJobs)),
      Family("hero_schedule_firings_total", "Schedule firings, by outcome.", outcomes: jobs.firings),
      RunDurations.family(of: registry.schedules),
      Family(
        "hero_jobs_exhausted_total", "counter", "Jobs that did not complete, though they were started more than once.",
        Double(jobs.exhausted)),
      Family(
        "hero_jobs_exhausted_last_timestamp_seconds", "gauge", "When the last exhausted job ended; 0 if there is none.",
        Double(jobs.lastExhausted?.milliseconds ?? 0) / 1000),
      Family(
        "hero_job_retries_total", "counter", "Starts of jobs that had been started before.",
        Double(jobs.attempts.again)),
      Family(
        "hero_workspaces_not_removed", "gauge", "Workspaces and payload files of ended jobs that are still there.",
        Double(await registry.workspacesNotRemoved)),
      Family(
        "hero_queues_on_hold", "gauge",
        "Queues on hold, by cause: the errno name of a resource shortage, such as EMFILE, or store.",
        perReason(starts.held)),
      Family(
        "hero_refused_starts_total", "counter",
        "Starts of jobs that the machine or the store refused; the jobs wait, and no attempt is counted.",
        perReason(starts.refusals)),
    ]
  }

  private func callFamilies() -> [Family] {
    let known = calls.sorted { $0.key < $1.key }.flatMap { method, calls in
      calls.outcomes.map { (labels: [("method", method), ("code", String($0.code))], times: $0.times) }
    }
    let unknown = unknown.withLock { $0 }.sorted { $0.key < $1.key }.map { code, count in
      (labels: [("method", "unknown"), ("code", String(code))], value: Double(count))
    }
    return [
      Family(
        "hero_rpc_calls_total", "counter", "Calls by method and error code; code 0 is success.",
        unknown + known.map { ($0.labels, Double($0.times.count)) }),
      Family(
        "hero_rpc_call_seconds", "How long calls took, by method and error code; some wait for jobs or events.", known),
    ]
  }

  private static func text(_ family: Family) -> String {
    var text = "# HELP \(family.name) \(family.help)\n# TYPE \(family.name) \(family.type)\n"
    func add(suffix: String, _ labels: Labels, _ value: Double) {
      let pairs = labels.map { "\($0.0)=\"\(escaped($0.1))\"" }.joined(separator: ",")
      text += "\(family.name)\(suffix)\(pairs.isEmpty ? "" : "{\(pairs)}") \(number(value))\n"
    }
    for (labels, value) in family.samples { add(suffix: "", labels, value) }
    for (labels, reading) in family.histograms {
      for (bound, count) in reading.upTo { add(suffix: "_bucket", labels + [("le", number(bound))], Double(count)) }
      add(suffix: "_bucket", labels + [("le", "+Inf")], Double(reading.count))
      add(suffix: "_sum", labels, reading.sum)
      add(suffix: "_count", labels, Double(reading.count))
    }
    return text
  }

  /// Formats a value, without a fraction if it is whole and small enough for a `Double` to hold exactly.
  private static func number(_ value: Double) -> String {
    value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : String(value)
  }

  private static func escaped(_ label: String) -> String {
    var bytes: [UInt8] = []
    // Escape bytes, not characters: a quote with a combining accent is one `Character` but still ends the label.
    for byte in label.utf8 {
      switch byte {
      case UInt8(ascii: "\\"), UInt8(ascii: "\""): bytes += [UInt8(ascii: "\\"), byte]
      case UInt8(ascii: "\n"): bytes += "\\n".utf8
      default: bytes.append(byte)
      }
    }
    return String(decoding: bytes, as: UTF8.self)
  }
}

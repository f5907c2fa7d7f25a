import ExactText
import Glibc

/// A heap-allocated optional for values that few jobs have, which keeps all other jobs small.
public indirect enum Rare<Value: Hashable & Sendable>: Hashable, Sendable {
  case none
  case some(Value)

  /// Boxes a value; `nil` allocates nothing.
  public init(_ value: Value?) { self = value.map { .some($0) } ?? .none }

  /// The content as an ordinary optional.
  public var value: Value? { if case .some(let value) = self { value } else { nil } }
}

/// The optional fields that control when and how often a job runs. Unset fields fall back to the runner's settings.
public struct JobOptions: Hashable, Sendable {
  /// The valid range of `priority`.
  public static let priorities = -100...100
  /// The valid range of `RetryPolicy.maxAttempts`.
  public static let attempts = 1...1000

  /// Jobs with a higher priority start first within their queue.
  public var priority = 0
  /// The earliest start time.
  public var runAt: Timestamp?
  /// The start deadline; the job fails if it has not started by then.
  public var startBefore: Timestamp?
  /// The jobs that must end before this one starts. They may be anywhere in the cluster, and need not exist yet.
  public var after: [JobID] = []
  /// What happens if a job in `after` does not succeed.
  public var onFailure = DependencyPolicy.fail
  package var rules = StepRules()
  /// Without it, `StepRules.grace` decides about the processes that outlive the main one.
  package var waitFor: WaitFor?
  /// The number of members that its array had when it was submitted.
  package var arraySize: Int32?
  /// The concurrency and rate limit shared by the queue's jobs with the same key.
  public var limit: ConcurrencyLimit?
  /// The deduplication key: the job is not created while another job holds it.
  public var unique: UniqueKey?
  /// The trace context, which the job's process receives as `TRACEPARENT`.
  public var trace: TraceContext?
  /// Overrides the runner's retry policy field by field.
  public var retry = RetryPolicy()
  package var shape: JobShape?
  /// Where the command starts, if not in its workspace.
  package var directory: String?
  /// Stored in columns of their own, and so not part of `text`.
  var rareAttachments = Rare<JobAttachments>.none
  var rareMark = Rare<RunMark>.none
  var rareBranch = Rare<Branch>.none
  /// The timeout with which the job was submitted, if a retry has changed it.
  package var submittedTimeout = Rare<Double>.none
  /// Set only in the job that an attempt executes; see `Release.applied`.
  var codeTree = Rare<String>.none
  /// Only a node sets it; see `Job.release`.
  var release = Rare<String>.none

  /// Creates options with every field at its default.
  public init() {}

  /// The default options, equivalent to having none.
  public static let plain = JobOptions()
}

/// Bounds how many jobs of one kind run at a time: of one customer, on one device.
public struct ConcurrencyLimit: Hashable, Sendable {
  /// Names the group of jobs that share the limit; compared by bytes.
  public let key: ExactText
  /// The maximum number of running jobs, at least 1. If jobs of one key disagree, each is checked against its own
  /// value.
  public let concurrency: Int
  /// How often jobs of the key may start.
  public var rate: StartRate?

  /// Creates a limit, by default without a rate limit.
  public init(key: ExactText, concurrency: Int, rate: StartRate? = nil) {
    self.key = key
    self.concurrency = concurrency
    self.rate = rate
  }
}

/// Which failures are retried, how many times, and with what delay.
public struct RetryPolicy: Hashable, Sendable {
  /// The maximum number of attempts, including those after a node loss.
  public var maxAttempts: Int?
  /// The failures that trigger a retry.
  public var conditions: Set<RetryCondition>?
  /// The delay between attempts.
  public var backoff: Backoff?

  /// Creates a policy; omitted fields stay unset, so that defaults apply.
  public init(maxAttempts: Int? = nil, conditions: Set<RetryCondition>? = nil, backoff: Backoff? = nil) {
    self.maxAttempts = maxAttempts
    self.conditions = conditions
    self.backoff = backoff
  }

  /// Returns this policy with its unset fields taken from `other`.
  package func completed(by other: RetryPolicy) -> RetryPolicy {
    RetryPolicy(
      maxAttempts: maxAttempts ?? other.maxAttempts, conditions: conditions ?? other.conditions,
      backoff: backoff ?? other.backoff)
  }

  /// How long a job waits for its next attempt; `nil` if there is none.
  /// - Parameters:
  ///   - attempt: the number of the attempt that has ended.
  ///   - fraction: random, from 0 up to 1, for the jitter.
  package func pause(after end: RetryCondition, attempt: Int, fraction: Double) -> Duration? {
    guard let conditions, attempt < maxAttempts ?? 1 else { return nil }
    let isMet = conditions.contains(end) || end.isExitStatus && conditions.contains(.failed)
    return isMet ? (backoff ?? Backoff()).pause(after: attempt, fraction: fraction) : nil
  }
}

/// How an attempt ended, as `retry_on` names it.
public enum RetryCondition: Hashable, Comparable, Sendable {
  /// With any exit status but 0.
  case failed
  /// It ran into its timeout.
  case timeout
  /// A signal killed it.
  case signal
  case exitStatus(UInt8)

  var isExitStatus: Bool { if case .exitStatus = self { true } else { false } }
}

/// The pauses between the attempts of a job.
public struct Backoff: Hashable, Sendable {
  /// How the pause grows with the number of attempts.
  public enum Kind: String, Hashable, Sendable, CaseIterable { case constant, linear, exponential }

  /// The upper limit of any pause, in seconds: a year.
  public static let longest = 31_536_000.0

  /// The growth curve of the pauses.
  public var kind = Kind.exponential
  /// The pause after the first attempt.
  public var seconds = 1.0
  /// The multiplier per attempt of an exponential backoff.
  public var factor = 2.0
  /// The cap on a pause, applied before jitter.
  public var maxSeconds = 300.0
  /// The largest fraction, from 0 to 1, randomly cut from a pause, so that jobs that failed together retry apart.
  public var jitter = 0.1

  /// Creates the default backoff, which doubles from one second up to five minutes.
  public init() {}

  /// Returns the delay before the next attempt, rounded to milliseconds.
  /// - Parameters:
  ///   - attempt: the number of the attempt that has ended, from 1.
  ///   - fraction: random, from 0 up to 1.
  public func pause(after attempt: Int, fraction: Double) -> Duration {
    let growth =
      switch kind {
      case .constant: 1.0
      case .linear: Double(attempt)
      case .exponential: power(factor, attempt - 1)
      }
    let pause = min(seconds * growth, maxSeconds, Self.longest)
    return .milliseconds(Int64((pause * (1 - jitter * fraction) * 1000).rounded()))
  }

  /// Raises `base` to a power, saturating once the result is outside the range of any pause.
  private func power(_ base: Double, _ exponent: Int) -> Double {
    var result = 1.0
    for _ in 0..<max(exponent, 0) where result < 1e12 && result > 1e-12 { result *= base }
    return result
  }
}

// MARK: As text

extension JobOptions {
  /// The storage and wire format, `priority=5 run_at=1790000000000 …`; `nil` if no option is set.
  public var text: String? {
    var words: [String] = []
    if let unique {
      // The unique key must be the first word, where stores look it up.
      words = [unique.word, "unique_while=\(unique.states.map(\.rawValue).sorted().joined(separator: ","))"]
      if unique.seconds > 0 { words.append("unique_for=\(unique.seconds)") }
    }
    if priority != 0 { words.append("priority=\(priority)") }
    if let runAt { words.append("run_at=\(runAt.milliseconds)") }
    if let startBefore { words.append("start_before=\(startBefore.milliseconds)") }
    if !after.isEmpty { words.append("after=\(after.text)") }
    if onFailure != .fail { words.append("on_failure=\(onFailure.rawValue)") }
    if rules != StepRules() { words.append("rules=\(rules.text)") }
    if let waitFor { words.append("wait_for=\(waitFor.rawValue)") }
    if let arraySize { words.append("array_size=\(arraySize)") }
    if let limit { words.append("limit=\(limit.concurrency),\(Self.encoded(limit.key.rawValue))") }
    if let rate = limit?.rate { words.append("limit_rate=\(rate.text)") }
    if let shape { words += shape.words }
    if let directory { words.append("directory=\(Self.encoded(directory))") }
    if let branch = rareBranch.value { words += branch.words }
    if let trace { words.append("trace=\(trace.text)") }
    if let runMark { words.append("template=\(runMark.text)") }
    if let runMark, runMark.generation != 0 { words.append("generation=\(runMark.generation)") }
    words += retry.words
    if let seconds = submittedTimeout.value { words.append("submitted_timeout=\(seconds)") }
    if let id = release.value { words.append("release=\(id)") }
    if let tree = codeTree.value { words.append("code=\(tree)") }
    return words.isEmpty ? nil : words.joined(separator: " ")
  }

  /// Percent-encodes all bytes except letters, digits and "-_.:@/" (RFC 3986, section 2.1).
  package static func encoded(_ text: String) -> String {
    String(
      decoding: text.utf8.flatMap { byte -> [UInt8] in
        let isPlain =
          switch byte {
          case 0x30...0x3A, 0x40...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x2F, 0x5F: true
          default: false
          }
        return isPlain ? [byte] : Array("%\(byte < 16 ? "0" : "")\(String(byte, radix: 16))".utf8)
      }, as: UTF8.self)
  }

  package static func decoded(_ text: some Collection<UInt8>) -> String {
    // Most text has no escapes, and this runs for every dependency of every job that is read.
    let plain = text.withContiguousStorageIfAvailable { bytes -> String? in
      guard let start = bytes.baseAddress, memchr(start, Int32(UInt8(ascii: "%")), bytes.count) == nil else {
        return nil
      }
      return String(decoding: bytes, as: UTF8.self)
    }
    if case let text?? = plain { return text }
    var (bytes, rest): ([UInt8], ArraySlice<UInt8>) = ([], Array(text)[...])
    while let byte = rest.popFirst() {
      guard byte == UInt8(ascii: "%"), let code = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
      else {
        bytes.append(byte)
        continue
      }
      bytes.append(code)
      rest = rest.dropFirst(2)
    }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Parses the format of `text`, ignoring options that only a newer version knows.
  public init(text: String) {
    for (name, value) in text.assignments(separatedBy: " ") {
      let time = Int64(value).map(Timestamp.init(milliseconds:))
      switch ExactText(name) {
      case "priority": priority = Int(value) ?? 0
      case "run_at": runAt = time
      case "start_before": startBefore = time
      case "after": after = [JobID](text: value)
      case "on_failure": onFailure = DependencyPolicy(exactly: value) ?? .fail
      case "rules": rules = StepRules(text: value)
      case "wait_for": waitFor = WaitFor(exactly: value)
      case "array_size": arraySize = Int32(value)
      case "limit":
        let words = value.utf8.split(separator: UInt8(ascii: ","), maxSplits: 1, omittingEmptySubsequences: false)
        guard words.count == 2, let number = Int(String(Substring(words[0]))) else { break }
        limit = ConcurrencyLimit(key: ExactText(Self.decoded(words[1])), concurrency: number)
      case "limit_rate": limit?.rate = StartRate(text: value)
      case "resources": resources = ResourceAmounts(stored: Self.decoded(value.utf8))
      case "require": required = Self.decoded(value.utf8).fields(separatedBy: ",").compactMap { NodeTerm($0) }
      case "directory": directory = Self.decoded(value.utf8)
      case "if_job", "skip_with", "item_from", "readable", "item": branch.read(name, value)
      case "trace": trace = TraceContext(value)
      case "template": runMark = RunMark(text: value)
      case "generation": runMark?.generation = Int64(value) ?? 0
      case "submitted_timeout": submittedTimeout = Rare(Double(value))
      case "release": release = .some(value)
      case "code": codeTree = .some(value)
      case "unique": unique = UniqueKey(key: ExactText(Self.decoded(value.utf8)))
      case "unique_while":
        let states = value.fields(separatedBy: ",").compactMap(JobStatus.init(exactly:))
        unique = unique.map { UniqueKey(key: $0.key, states: Set(states), seconds: $0.seconds) }
      case "unique_for":
        unique = unique.map { UniqueKey(key: $0.key, states: $0.states, seconds: Double(value) ?? 0) }
      default: retry.read(name, value)
      }
    }
  }
}

extension [JobID] {
  /// The storage format: percent-encoded IDs, separated by commas.
  public var text: String { map { JobOptions.encoded($0.rawValue) }.joined(separator: ",") }

  /// Parses the format of `text`.
  public init(text: String) {
    self = text.fields(separatedBy: ",").map { JobID(trusted: JobOptions.decoded($0.utf8)) }
  }
}

extension RetryPolicy {
  /// The fields that are set, as `name=value` entries of `JobOptions.text`.
  package var words: [String] {
    var words: [String] = []
    if let maxAttempts { words.append("max_attempts=\(maxAttempts)") }
    if let conditions { words.append("retry_on=\(conditions.sorted().map(\.text).joined(separator: ","))") }
    if let backoff {
      let numbers = [backoff.seconds, backoff.factor, backoff.maxSeconds, backoff.jitter].map { "\($0)" }
      words.append("backoff=\(([backoff.kind.rawValue] + numbers).joined(separator: ","))")
    }
    return words
  }

  /// Sets the field that one entry of `words` names; ignores unknown names.
  package mutating func read(_ name: String, _ value: String) {
    let parts = value.fields(separatedBy: ",")
    switch ExactText(name) {
    case "max_attempts": maxAttempts = Int(value)
    case "retry_on": conditions = Set(parts.compactMap(RetryCondition.init(text:)))
    case "backoff":
      let numbers = parts.dropFirst().compactMap(Double.init)
      guard numbers.count == 4, let kind = Backoff.Kind(exactly: parts[0]) else { return }
      var backoff = Backoff()
      (backoff.kind, backoff.seconds, backoff.factor) = (kind, numbers[0], numbers[1])
      (backoff.maxSeconds, backoff.jitter) = (numbers[2], numbers[3])
      self.backoff = backoff
    default: break
    }
  }
}

extension RetryCondition {
  /// The spelling in `retry_on`: a keyword or a decimal exit status.
  public var text: String {
    switch self {
    case .failed: "failed"
    case .timeout: "timeout"
    case .signal: "signal"
    case .exitStatus(let status): "\(status)"
    }
  }

  /// Parses the format of `text`; `nil` for anything else.
  public init?(text: String) {
    switch ExactText(text) {
    case "failed": self = .failed
    case "timeout": self = .timeout
    case "signal": self = .signal
    default:
      guard text.utf8.count <= 16, let status = UInt8(text) else { return nil }
      self = .exitStatus(status)
    }
  }
}

// MARK: In a queue

/// The constraints that decide when a waiting job may start, apart from its position in the queue.
public struct JobTiming: Hashable, Sendable {
  /// Jobs with a higher priority start first.
  public var priority = 0
  /// The earliest start time.
  public var notBefore: Timestamp?
  /// The start deadline, at which the job expires.
  public var startBefore: Timestamp?
  /// The jobs that must end first.
  public var after: [JobID] = []
  /// What happens if a job in `after` does not succeed.
  public var onFailure = DependencyPolicy.fail
  /// The concurrency and rate limit of the job's key.
  public var limit: ConcurrencyLimit?
  /// Whether the store lists dependencies of the job as unmet. Such a job is in no page of its backlog; it is read with
  /// `JobStore.blockedJobs`.
  public package(set) var isBlocked: Bool
  /// What a worker must support to be offered the job.
  package let features: JobFeatures
  package let shape: JobShape?
  /// Whether it is a closing job, which ends with its dependencies and never starts.
  package let closesRun: Bool
  /// `StepRules.always`.
  package let runsLast: Bool
  /// `Job.release`.
  package let release: Rare<String>
  /// `Job.branch`, while the job is blocked.
  package let branch: Rare<Branch>

  /// Extracts a job's scheduling constraints; `nil` if only its position matters.
  /// - Parameter unmet: `JobRecord.unmetDependencies`.
  public init?(_ options: JobOptions?, notBefore: Timestamp?, unmet: [JobID]? = nil) {
    self.init(options, notBefore: notBefore, unmet: unmet, features: options?.features ?? [])
  }

  package init?(_ options: JobOptions?, notBefore: Timestamp?, unmet: [JobID]?, features: JobFeatures) {
    guard options != nil || notBefore != nil || !features.isEmpty else { return nil }
    // A store reports only the features that have columns.
    let features = features.union(options?.features ?? [])
    self.features = features
    shape = options?.shape
    closesRun = options?.runMark?.role == .closing
    runsLast = options?.rules.always ?? false
    release = options?.release ?? .none
    priority = options?.priority ?? 0
    self.notBefore = notBefore
    startBefore = options?.startBefore
    after = unmet ?? options?.after ?? []
    onFailure = options?.onFailure ?? .fail
    limit = options?.limit
    isBlocked = !after.isEmpty
    branch = isBlocked ? options?.rareBranch ?? .none : .none
    if priority == 0 && notBefore == nil && startBefore == nil && !isBlocked && limit == nil, features.isEmpty,
      shape == nil, release == .none
    {
      return nil
    }
  }
}

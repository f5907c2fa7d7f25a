import ExactText
import Wire

/// An entry in a job's history, which also appears in the cluster's event stream.
public struct JobEvent: Hashable, Sendable {
  /// The types of event; stores persist the raw values.
  public enum Kind: String, Hashable, Sendable, CaseIterable {
    case created, queued, started
    /// The job is queued again: its node was lost or stopped, or a client requested a retry.
    case requeued
    /// An attempt failed, and another one follows.
    case retrying
    /// The start was rolled back, since nothing of the job had run.
    case unstarted
    case completed, failed, timeout
    /// The job was transferred from another node's store, because its runner changed owner.
    case moved
    case deleted

    /// Maps a final status to its event; any other status maps to `failed`.
    public init(_ status: JobStatus) {
      self =
        switch status {
        case .completed: .completed
        case .timeout: .timeout
        default: .failed
        }
    }

    /// The job's status after the event; `nil` if it is unchanged or the job is deleted.
    public var status: JobStatus? {
      switch self {
      case .created: .created
      case .queued, .requeued, .retrying, .unstarted: .queued
      case .started: .running
      case .completed: .completed
      case .failed: .failed
      case .timeout: .timeout
      case .moved, .deleted: nil
      }
    }
  }

  /// What happened to the job.
  public let kind: Kind
  /// When it happened.
  public let at: Timestamp
  /// The node that caused the event; for `started`, the node that executes the job.
  public let node: NodeName
  /// Which attempt it is about; 0 before the first.
  public let attempt: Int
  /// A one-line explanation; may be empty.
  public private(set) var reason: String
  /// The requesting API key, as the audit log names it; empty for a node's own actions.
  public let who: String
  /// What the attempt consumed, if this event ends one.
  package var usage: ResourceUsage?
  /// Missing in the events of versions before 0.3.0.
  fileprivate var recordedCause: EndCause?

  /// Why the attempt or job did not complete, if this event ends one.
  package var cause: EndCause? { recordedCause ?? MessageText.cause(of: kind, reason: reason) }

  package mutating func add(_ details: EndDetails?) {
    if let details, kind != .unstarted { (recordedCause, usage) = (details.cause, details.usage) }
    if let text = details?.reason { reason = Self.singleLine(text) }
  }

  /// The length to which a reason is truncated; the job's result keeps the full text.
  public static let maximumReasonBytes = 300

  /// The API key behind the current call, as the value for `who`; empty if there is none. Unrelated to `Job.callerID`.
  public static var caller: String { ClusterSystem.origin ?? "" }

  /// Runs `body`, and the tasks that it starts, on behalf of no API key.
  package static func withoutCaller<Value>(_ body: () -> Value) -> Value {
    ClusterSystem.$origin.withValue(nil, operation: body)
  }

  /// Creates an event, reducing `reason` and `who` to one line of bounded length each.
  public init(
    _ kind: Kind, at time: Timestamp, node: NodeName, attempt: Int = 0, reason: String = "", who: String = ""
  ) {
    self.kind = kind
    at = time
    self.node = node
    self.attempt = attempt
    self.reason = Self.singleLine(reason)
    self.who = Self.singleLine(who)
  }

  private static func singleLine(_ text: String) -> String {
    text.isEmpty ? text : ErrorSummary.line(text, maximumBytes: maximumReasonBytes)
  }

  public static func == (a: JobEvent, b: JobEvent) -> Bool {
    a.kind == b.kind && a.at == b.at && a.node == b.node && a.attempt == b.attempt && a.reason.isExactly(b.reason)
      && a.who.isExactly(b.who)
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(kind)
    hasher.combine(at)
  }
}

// MARK: Events of store writes

extension JobEvent {
  /// Returns the events that lead up to the state of a newly stored record.
  public static func creation(of record: JobRecord, at node: NodeName, by who: String = "") -> [JobEvent] {
    var events: [JobEvent] = []
    events.reserveCapacity(4)
    events.append(JobEvent(.created, at: record.createdAt, node: node, who: who))
    guard record.status != .created else { return events }
    events.append(JobEvent(.queued, at: record.createdAt, node: node, who: who))
    if let start = record.startedAt {
      events.append(JobEvent(.started, at: start, node: node, attempt: record.attempt))
    }
    if record.status.isFinal {
      events.append(
        JobEvent(
          Kind(record.status), at: record.completedAt ?? record.updatedAt, node: node, attempt: record.attempt,
          reason: record.result?.errorText ?? ""))
    }
    return events
  }

  /// Creates the event for a transition; `nil` if the transition does not change the job's status.
  /// - Parameters:
  ///   - attempt: how often the job has been started, this step included.
  ///   - who: the requester; empty for a node's own action.
  public init?(_ step: JobTransition, attempt: Int, at node: NodeName, by who: String = "") {
    switch step {
    case .enqueue(let at, _): self.init(.queued, at: at, node: node, attempt: attempt, who: who)
    case .start(let at, let lease, _):
      let reason =
        lease.map { $0.peer == nil ? MessageText.workerPrefix + $0.worker.rawValue : "leased from node \(node)" }
        ?? ""
      self.init(.started, at: at, node: lease?.peer?.node ?? node, attempt: attempt, reason: reason, who: who)
    case .spawned, .endDelay, .narrowDependencies: return nil
    case .retryAfterBackoff(let reason, _, let at):
      self.init(.retrying, at: at, node: node, attempt: attempt, reason: reason)
    case .requeue(let at, let reason):
      self.init(.requeued, at: at, node: node, attempt: attempt, reason: reason)
    case .interrupt(let at):
      self.init(.requeued, at: at, node: node, attempt: attempt, reason: "its node stopped while it ran")
    case .putBack(let at): self.init(.unstarted, at: at, node: node, attempt: attempt)
    case .retry(let at, _):
      self.init(.requeued, at: at, node: node, attempt: attempt, reason: "Retried manually", who: who)
    case .finish(let status, let result, _, let at):
      self.init(Kind(status), at: at, node: node, attempt: attempt, reason: result.errorText ?? "", who: who)
    }
  }
}

extension JobResult {
  /// Why a job did not complete.
  fileprivate var errorText: String? { if case .error(let text) = self { text } else { nil } }
}

extension [JobEvent] {
  /// The latest event that changed the job's status.
  package var lastTransition: JobEvent? { last { $0.kind.status != nil } }
}

// MARK: As text

extension EndCause {
  package var historyLine: String { "cause\t\(rawValue)\n" }
}

extension Collection<JobEvent> {
  /// Serializes all events like `JobEvent.text`, into one buffer since each job has several.
  @specialized(where Self == [JobEvent])
  @specialized(where Self == ArraySlice<JobEvent>)
  public func text(at time: String? = nil, attempt: String? = nil) -> String {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(count * 80)
    func append(field: String) {
      bytes.append(UInt8(ascii: "\t"))
      bytes.append(utf8: field)
    }
    for event in self {
      // These have lines of their own, which older nodes skip. With more fields, they would skip the event.
      if let cause = event.recordedCause { bytes.append(utf8: cause.historyLine) }
      if let usage = event.usage {
        bytes.append(utf8: "usage\t")
        if let time = usage.cpuMicroseconds { bytes.append(decimal: Int64(time)) }
        bytes.append(UInt8(ascii: "\t"))
        if let size = usage.peakMemoryBytes { bytes.append(decimal: Int64(size)) }
        bytes.append(UInt8(ascii: "\n"))
        if let masked = usage.masked {
          bytes.append(utf8: "masked\t\(masked.stdout)\t\(masked.stderr)\t\(masked.result)\n")
        }
        if let times = usage.times { bytes.append(utf8: "times\t\(times.text)\n") }
      }
      if let time { bytes.append(utf8: time) } else { bytes.append(decimal: event.at.milliseconds) }
      append(field: event.kind.rawValue)
      append(field: attempt ?? "")
      if attempt == nil { bytes.append(decimal: Int64(event.attempt)) }
      append(field: event.node.rawValue)
      append(field: event.reason)
      if !event.who.isEmpty { append(field: event.who) }
      bytes.append(UInt8(ascii: "\n"))
    }
    return String(decoding: bytes, as: UTF8.self)
  }
}

extension JobEvent {
  /// Serializes the event as a tab-separated line: time in milliseconds, kind, attempt, node, reason and, if there is
  /// one, the requester.
  /// - Parameters:
  ///   - time: a placeholder for the time, if the database fills it in.
  ///   - attempt: a placeholder for the attempt, likewise.
  public func text(at time: String? = nil, attempt: String? = nil) -> String {
    [self].text(at: time, attempt: attempt)
  }

  /// Parses lines written by `text`, skipping any that only a newer version understands.
  public static func list(_ text: String) -> [JobEvent] {
    var usage: ResourceUsage?
    var cause: EndCause?
    return text.utf8.split(separator: UInt8(ascii: "\n")).compactMap { line in
      let fields = line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false)
        .map { String(Substring($0)) }
      if fields.count == 2, fields[0].isExactly("cause") { cause = EndCause(exactly: fields[1]) }
      if fields.count == 3, fields[0].isExactly("usage") {
        usage = ResourceUsage(cpuMicroseconds: Int(fields[1]), peakMemoryBytes: Int(fields[2]))
      }
      if fields.count == 4, fields[0].isExactly("masked") {
        let counts = fields.map { Int($0) ?? 0 }
        usage = ResourceUsage(
          usage, masked: MaskCounts(stdout: counts[1], stderr: counts[2], result: counts[3]), times: nil)
      }
      if fields.count == 2, fields[0].isExactly("times") {
        usage = ResourceUsage(usage, masked: usage?.masked, times: OutputTimes(text: fields[1]))
      }
      guard fields.count == 5 || fields.count == 6, let milliseconds = Int64(fields[0]),
        let kind = Kind(exactly: fields[1]),
        let attempt = Int(fields[2])
      else { return nil }
      var event = JobEvent(
        kind, at: Timestamp(milliseconds: milliseconds), node: NodeName(trusted: fields[3]), attempt: attempt,
        reason: fields[4], who: fields.count > 5 ? fields[5] : "")
      event.usage = usage.take()
      event.recordedCause = cause.take()
      return event
    }
  }
}

/// One execution of a job, reconstructed from its history.
public struct JobAttempt: Hashable, Sendable {
  /// The attempt's number, from 1.
  public let number: Int
  /// The node that started it.
  public let node: NodeName
  /// The time of its `started` event.
  public let startedAt: Timestamp
  /// The event that ended it; `nil` while it runs.
  public var end: JobEvent?
  /// The remote worker that executed it; `nil` if a node did.
  package var worker: WorkerName?
  /// The id of the runner's release with which it started.
  package var release: String?
}

extension [JobEvent] {
  /// The attempts in order, excluding starts that were rolled back.
  public var attempts: [JobAttempt] {
    var attempts: [JobAttempt] = []
    for event in self {
      switch event.kind {
      case .started:
        attempts.append(
          JobAttempt(
            number: event.attempt, node: event.node, startedAt: event.at, worker: MessageText.worker(in: event.reason),
            release: MessageText.release(in: event.reason)))
      case .unstarted: if attempts.last?.end == nil { _ = attempts.popLast() }
      case .requeued, .retrying, .completed, .failed, .timeout:
        if let last = attempts.indices.last, attempts[last].end == nil { attempts[last].end = event }
      case .created, .queued, .moved, .deleted: break
      }
    }
    return attempts
  }
}

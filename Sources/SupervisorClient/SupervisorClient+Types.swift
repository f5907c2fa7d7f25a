import ExactText
import JSONRPC

// The values of the typed calls. They are nested, since the server's modules have types of the same names.

extension SupervisorClient {
  /// A job to submit, or one that `jobs` has listed.
  public struct Job: Hashable, Sendable {
    /// Submitting the same job under the same id again has no effect.
    public var id: String
    /// The script, or whatever else the executor takes.
    public var payload: String
    /// The runner that queues it.
    public var runner: String
    /// The program that runs the payload, such as `shell` or `python`.
    public var executor: String
    /// `nil` for the runner's default.
    public var timeout: Duration?
    /// Its environment variables.
    public var environment: [String: String]
    /// A label for whoever submits it.
    public var callerID: String
    /// A label for a group of jobs.
    public var contextID: String
    /// Further fields of the API's `JobOptions`, such as `["priority": 10, "max_attempts": 3]`.
    public var options: JSONObject

    /// Creates a job, by default with a random id.
    public init(
      _ payload: String, id: String? = nil, runner: String = "default", executor: String = "shell",
      timeout: Duration? = nil, environment: [String: String] = [:], callerID: String = "", contextID: String = "",
      options: JSONObject = [:]
    ) {
      self.id = id ?? (0..<16).map { _ in UInt8.random(in: 0...255) }.hexadecimal
      (self.payload, self.runner, self.executor, self.timeout) = (payload, runner, executor, timeout)
      (self.environment, self.callerID, self.contextID, self.options) = (environment, callerID, contextID, options)
    }
  }

  /// Where a job is in its life. A newer node may report further values.
  public struct JobStatus: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    /// The name in the API.
    public let rawValue: String
    /// Accepts any name.
    public init(rawValue: String) { self.rawValue = rawValue }

    /// It is stored, but was not started.
    public static let created = Self(rawValue: "created")
    /// It waits for a slot, a time or other jobs.
    public static let queued = Self(rawValue: "queued")
    /// An attempt is running.
    public static let running = Self(rawValue: "running")
    /// It has succeeded.
    public static let completed = Self(rawValue: "completed")
    /// It has failed or was stopped.
    public static let failed = Self(rawValue: "failed")
    /// It has exceeded its timeout.
    public static let timeout = Self(rawValue: "timeout")

    /// Whether the job has a result.
    public var isFinal: Bool { [.completed, .failed, .timeout].contains(self) }
    public var description: String { rawValue }
  }

  /// A job's status and times, which are RFC 3339 texts.
  public struct JobSummary: Hashable, Sendable {
    /// The job's id.
    public let id: String
    /// Its present status.
    public let status: JobStatus
    /// When it was stored.
    public let createdAt: String
    /// When its latest attempt started.
    public let startedAt: String?
    /// When it ended.
    public let completedAt: String?
  }

  /// The error of a job that has failed, timed out or was stopped.
  public struct JobFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// The job's id.
    public let job: String
    /// The reason, followed by the end of its standard error.
    public let message: String

    public var description: String { "job \(job) failed: \(message)" }
  }

  /// A job's standard output, or why it did not complete.
  public typealias JobResult = Result<String, JobFailure>

  /// Whether a runner starts jobs. A newer node may report further values.
  public struct RunnerState: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    /// The name in the API.
    public let rawValue: String
    /// Accepts any name.
    public init(rawValue: String) { self.rawValue = rawValue }

    /// It starts jobs, unless it is paused.
    public static let running = Self(rawValue: "running")
    /// It waits for its running jobs to end.
    public static let stopping = Self(rawValue: "stopping")
    /// It starts no jobs.
    public static let stopped = Self(rawValue: "stopped")
    /// Its owner cannot be reached.
    public static let unavailable = Self(rawValue: "unavailable")

    public var description: String { rawValue }
  }

  /// A runner and the numbers of its unfinished jobs.
  public struct RunnerStatus: Hashable, Sendable {
    /// The runner's name.
    public let name: String
    /// The name of its queue.
    public let queue: String
    /// Whether it starts jobs.
    public let state: RunnerState
    /// The node that owns it.
    public let node: String
    /// How many of its jobs wait.
    public let queued: Int
    /// How many of its jobs run.
    public let running: Int
    /// All fields of the response.
    public let fields: JSON
  }
}

extension SupervisorClient.Job {
  var json: JSON {
    var object = options
    (object["id"], object["payload"], object["runner"]) = (.string(id), .string(payload), .string(runner))
    (object["executor"], object["timeout"]) = (.string(executor), .double((timeout ?? .zero) / Duration.seconds(1)))
    object["env_vars"] = .object(JSONObject(members: environment.map { ($0.key, .string($0.value)) }))
    (object["caller_id"], object["context_id"]) = (.string(callerID), .string(contextID))
    (object["created_at"], object["updated_at"]) = ("", "")
    return .object(object)
  }

  init?(_ json: JSON) {
    func text(_ name: String) -> String? { json[name]?.stringValue }
    guard let id = text("id"), let payload = text("payload"), let runner = text("runner"),
      let executor = text("executor"), let seconds = json["timeout"]?.doubleValue, (0...1e12).contains(seconds)
    else { return nil }
    let variables = (json["env_vars"]?.objectValue?.members ?? []).map { ($0.key, $0.value.stringValue ?? "") }
    self.init(
      payload, id: id, runner: runner, executor: executor, timeout: seconds > 0 ? .seconds(seconds) : nil,
      environment: Dictionary(variables) { $1 }, callerID: text("caller_id") ?? "", contextID: text("context_id") ?? "")
  }
}

extension SupervisorClient.JobSummary {
  init?(_ json: JSON) {
    func text(_ name: String) -> String? { json[name]?.stringValue }
    guard let id = text("job_id"), let status = text("status"), let created = text("created_at") else { return nil }
    self.init(
      id: id, status: .init(rawValue: status), createdAt: created, startedAt: text("started_at"),
      completedAt: text("completed_at"))
  }
}

extension SupervisorClient.RunnerStatus {
  init?(_ json: JSON) {
    func text(_ name: String) -> String? { json[name]?.stringValue }
    func count(_ name: String) -> Int { Int(json[name]?.intValue ?? 0) }
    guard let name = text("name"), let queue = text("queue"), let state = text("state") else { return nil }
    self.init(
      name: name, queue: queue, state: .init(rawValue: state), node: text("node") ?? "", queued: count("queued"),
      running: count("running"), fields: json)
  }
}

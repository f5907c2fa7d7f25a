import JSONRPC

// Typed calls for the 19 core methods and `jobs.submit`. They fail over like `call`.

extension SupervisorClient {
  // MARK: Jobs

  /// Runs a job and waits for its result, also through a failover or a restart.
  /// - Throws: `ClientError.rpc` with the code -32008 if the job completed, but its output is truncated, masked or not
  ///   UTF-8.
  public func run(_ job: Job) async throws(ClientError) -> JobResult { try await run(job, allowPartial: false) }

  /// Like `run(_:)`.
  /// - Parameter allowPartial: whether such output counts as a success.
  public func run(_ job: Job, allowPartial: Bool) async throws(ClientError) -> JobResult {
    var params: JSONObject = ["job": job.json, "defaults": true]
    if allowPartial { params["allow_partial"] = true }
    return try await decoding("job.run", .object(params)) { Self.result($0, of: job.id) }
  }

  /// Queues a job without waiting for it, and returns its id.
  @discardableResult
  public func submit(_ job: Job) async throws(ClientError) -> String { try await submit([job])[0].get() }

  /// Queues up to 10,000 jobs.
  /// - Parameter atomically: whether none is queued if one is refused.
  /// - Returns: for each job in order, its id or why it was refused.
  public func submit(_ jobs: [Job], atomically: Bool = false) async throws(ClientError) -> [Result<String, ClientError>]
  {
    var params: JSONObject = ["jobs": .array(jobs.map(\.json))]
    if atomically { params["atomic"] = true }
    return try await decoding("jobs.submit", .object(params)) { json in
      guard let outcomes = json.arrayValue, outcomes.count == jobs.count else { return nil }
      return zip(jobs, outcomes).map { job, outcome in
        guard let error = outcome["error"] else { return .success(job.id) }
        let (code, message) = (Int(error["code"]?.intValue ?? 0), error["message"]?.stringValue ?? "")
        return .failure(.rpc(code: code, message: message, data: error["data"]))
      }
    }
  }

  /// Stores a job without queueing it, and returns its id.
  @discardableResult
  public func create(_ job: Job) async throws(ClientError) -> String {
    try await decoding("jobs.create", ["job": job.json, "defaults": true]) { $0.stringValue }
  }

  /// Queues a created job.
  public func start(job id: String) async throws(ClientError) {
    _ = try await call("job.start", ["job_id": .string(id)])
  }

  /// Ends an unfinished job, which fails with "stopped", and waits for its processes.
  public func stop(job id: String) async throws(ClientError) { _ = try await call("job.stop", ["job_id": .string(id)]) }

  /// Deletes a job that is not running.
  public func delete(job id: String) async throws(ClientError) {
    _ = try await call("job.delete", ["job_id": .string(id)])
  }

  /// Returns a job's status and times.
  public func status(ofJob id: String) async throws(ClientError) -> JobSummary {
    try await decoding("job.status", ["job_id": .string(id)]) { JobSummary($0) }
  }

  /// Waits for a job to end, also through a failover or a restart.
  /// - Throws: `ClientError.rpc` with the code -32008 if the job completed, but its output is truncated, masked or not
  ///   UTF-8.
  public func result(ofJob id: String) async throws(ClientError) -> JobResult {
    try await result(ofJob: id, allowPartial: false)
  }

  /// Like `result(ofJob:)`.
  /// - Parameter allowPartial: whether such output counts as a success.
  public func result(ofJob id: String, allowPartial: Bool) async throws(ClientError) -> JobResult {
    var params: JSONObject = ["job_id": .string(id)]
    if allowPartial { params["allow_partial"] = true }
    return try await decoding("job.result", .object(params)) { Self.result($0, of: id) }
  }

  /// Lists all jobs, without their options. For many jobs, call `jobs.query` instead.
  public func jobs() async throws(ClientError) -> [Job] {
    try await decoding("jobs.list") { Self.list($0) { Job($0) } }
  }

  // MARK: Runners

  /// Returns the names of all runners.
  public func runners() async throws(ClientError) -> [String] {
    try await decoding("list_runners") { Self.list($0) { $0.stringValue } }
  }

  /// Creates a runner, unless it exists with this queue.
  /// - Parameter queue: `nil` for a queue of the runner's name.
  public func register(runner name: String, queue: String? = nil) async throws(ClientError) {
    _ = try await call("register_runner", ["name": .string(name), "queue": .string(queue ?? name)])
  }

  /// Removes a runner.
  public func remove(runner name: String) async throws(ClientError) {
    _ = try await call("remove_runner", [.string(name)])
  }

  /// Starts a stopped runner.
  public func start(runner name: String) async throws(ClientError) {
    _ = try await call("start_runner", [.string(name)])
  }

  /// Stops a runner, and waits for its running jobs.
  /// - Parameter force: stops those jobs too.
  public func stop(runner name: String, force: Bool = false) async throws(ClientError) {
    _ = try await call("stop_runner", [.string(name), .bool(force)])
  }

  /// Returns a runner's state and counts.
  public func status(ofRunner name: String) async throws(ClientError) -> RunnerStatus {
    try await decoding("get_runner_status", [.string(name)]) { RunnerStatus($0) }
  }

  /// Returns the states and counts of all runners.
  public func runnerStatuses() async throws(ClientError) -> [RunnerStatus] {
    try await decoding("get_all_runner_status") { Self.list($0) { RunnerStatus($0) } }
  }

  /// Returns the state of each runner.
  public func runnerStates() async throws(ClientError) -> [String: RunnerState] {
    try await decoding("get_all_status") { Self.pairs($0)?.mapValues { RunnerState(rawValue: $0) } }
  }

  /// Starts all runners.
  /// - Returns: the error of each runner that could not be started.
  public func startAllRunners() async throws(ClientError) -> [String: String] {
    try await decoding("start_all") { Self.pairs($0)?.filter { $0.value != "success" } }
  }

  /// Stops all runners, and waits for their running jobs.
  /// - Returns: the error of each runner that could not be stopped.
  public func stopAllRunners(force: Bool = false) async throws(ClientError) -> [String: String] {
    try await decoding("stop_all", [.bool(force)]) { Self.pairs($0)?.filter { $0.value != "success" } }
  }

  /// Returns the OpenRPC document, which describes all methods.
  public func discover() async throws(ClientError) -> JSON { try await call("rpc.discover") }

  // MARK: Decoding

  /// - Parameter decode: returns `nil` if the result has another shape.
  func decoding<Value>(_ method: String, _ params: JSON = .null, _ decode: (JSON) -> Value?) async throws(ClientError)
    -> Value
  {
    if let value = decode(try await call(method, params)) { return value }
    throw .invalidAnswer(endpoint: transport.endpoint(0), reason: "the result of \(method) has an unexpected form")
  }

  private static func result(_ json: JSON, of id: String) -> JobResult? {
    if let output = json["success"]?.stringValue { return .success(output) }
    return json["error"]?.stringValue.map { .failure(JobFailure(job: id, message: $0)) }
  }

  private static func list<Element>(_ json: JSON, _ decode: (JSON) -> Element?) -> [Element]? {
    guard let elements = json.arrayValue else { return nil }
    let decoded = elements.compactMap(decode)
    return decoded.count == elements.count ? decoded : nil
  }

  private static func pairs(_ json: JSON) -> [String: String]? {
    let found: [(String, String)]? = list(json) { pair in
      guard let name = pair[0]?.stringValue, let value = pair[1]?.stringValue else { return nil }
      return (name, value)
    }
    return found.map { Dictionary($0) { $1 } }
  }
}

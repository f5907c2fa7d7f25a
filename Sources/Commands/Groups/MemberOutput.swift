import JSONRPC
import TLS
import Terminal

/// What an ended job of an array or a pipeline has produced.
struct MemberOutput: Sendable {
  let id: String
  let status: String
  /// Set for `--each-node`, whose lines begin with it.
  var node: String?
  /// Why the output is incomplete.
  private(set) var problem: CommandFailure?
  /// Whether `problem` is only that the output is truncated or masked.
  private(set) var isPartial = false
  /// Whether the job may have `allow_failure`, which takes a further call to find out.
  var mayHideFailure = false
  var isSkipped = false
  /// Whether it may be a condition, which takes a further call to find out.
  var isCondition = false
  /// A condition's result, which is not its output.
  private var decision: String?
  /// Whether it has failed for want of an item, like the first member of its array.
  private(set) var isPlaceholder = false
  private var allowedFailure: String?
  private var stdout: [UInt8] = []
  private var stderr: [UInt8] = []
  private var error: String?
  private var isTruncated = false
  private var masked: Int64 = 0
  private let isTask: Bool
  private(set) var isNotRun = false
  /// The node or worker on which it failed.
  private var site: String?
  /// The job because of which it was not run.
  private var culprit: String?
  /// The result of `job.get`, if the job ran and failed.
  private(set) var failedJob: JSON?

  /// The status as people read it.
  var outcome: String {
    if isNotRun { return "not run (\(culprit.map { "\($0) failed" } ?? error ?? status))" }
    if isSkipped { return "skipped" }
    if let decision { return decision }
    let item = failedJob?["item"]?.stringValue.map { ", with the item \(quoted($0))" } ?? ""
    return (site.map { "\(status) on \($0)" } ?? status) + item
  }

  init(id: String, status: String, isTask: Bool) { (self.id, self.status, self.isTask) = (id, status, isTask) }

  /// The job's result and its standard error are read unless they are given.
  mutating func fetch(result: JSON?, stderr: [UInt8]? = nil, withLogs: Bool, from node: NodeConnection) async {
    guard status != "deleted" else {
      error = "it was deleted"
      return
    }
    if isSkipped { return }
    let deadline = ContinuousClock.now + ContextWatch.patience
    while true {
      do throws(CommandFailure) { return try await read(result, stderr, withLogs: withLogs, node) } catch {
        guard error.isTransient || (error.status == .unreachable && ContinuousClock.now < deadline) else {
          problem = CommandFailure(
            message: "cannot read the output of job \(id): \(error.message)", status: error.status)
          isPartial = false
          return
        }
      }
      try? await Task.sleep(for: .milliseconds(250))
    }
  }

  private mutating func read(_ known: JSON?, _ knownErrors: [UInt8]?, withLogs: Bool, _ node: NodeConnection)
    async throws(CommandFailure)
  {
    var result = known
    do throws(CommandFailure) {
      if result == nil { result = try await node.result(of: "job.result", ["job_id": .string(id)]) }
    } catch {
      guard error.code == ErrorCode.responseTooBig, status == "completed" else { throw error }
    }
    error = result?["error"]?.stringValue
    if error != nil, let job = try? await node.silent.call("job.get", ["job_id": .string(id)]) {
      (isNotRun, site, culprit) = (job["not_run"] == true, JobShow.site(of: job), job["failed_step"]?["id"]?.cell)
      if !isNotRun { failedJob = job }
      isPlaceholder = job["item_from"]?["index"]?.intValue ?? 1 > 1 && job["item"] == nil
      if isPlaceholder { return }
    }
    let console = JobConsole()
    var (output, errors) = (LiveCopy("stdout", of: id, to: console), LiveCopy("stderr", of: id, to: console))
    var missing: Int64 = 0
    if mayHideFailure, result?["success"]?.stringValue == "" {
      allowedFailure = try await node.details(ofJob: id)["allowed_failure"]?.stringValue
    }
    if isCondition, error == nil, try await node.details(ofJob: id)["is_condition"] == true {
      decision = result?["success"]?.stringValue
    }
    if error == nil, allowedFailure == nil, decision == nil {
      let exact = try await ExactResult.restore(result?["success"]?.stringValue, &output, from: node)
      (stdout, missing) = (exact.bytes, exact.missing)
      // The log stands in for a result that is too large for a response.
      masked = result.map { $0["masked"]?.intValue ?? 0 } ?? output.log.masked
      problem = .partial(id, missing: missing, masked: masked)
    } else if withLogs {
      try await output.readToEnd(from: node)
      (stdout, missing, masked) = (output.bytes, output.missing, output.log.masked)
      if missing > 0 { problem = .truncated(id, missing: missing) }
    }
    (isTruncated, isPartial) = (missing > 0, problem != nil)
    guard withLogs else { return }
    if knownErrors == nil { try await errors.readToEnd(from: node) }
    stderr = knownErrors ?? errors.bytes
    if errors.missing > 0 { stderr += "\nwarning: stderr is truncated: \(errors.missing) bytes were dropped\n".utf8 }
  }

  func print(to console: JobConsole) {
    // A task's JSON value has no line ending to separate it from the next one.
    let output = isTask && error == nil ? stdout + [UInt8(ascii: "\n")] : stdout
    console.write(labelled(output), of: JobLogStream(job: id, name: "stdout"))
    console.write(labelled(stderr), of: JobLogStream(job: id, name: "stderr"))
    if let allowedFailure {
      console.notice("warning: job \(id) failed, which is allowed: \(allowedFailure)".printableBelow + "\n")
    }
    if masked > 0, error != nil || allowedFailure != nil { console.notice(maskWarning(job: id, count: masked)) }
    guard let error else { return }
    console.notice(
      CommandFailure.failed(
        "job \(id) \(isNotRun ? "was not run" : "failed"): \(ForegroundJob.reason(in: error, after: stderr))"
      ).rendered)
  }

  private func labelled(_ bytes: [UInt8]) -> [UInt8] {
    guard let node, !bytes.isEmpty else { return bytes }
    let (label, newline) = (Array("\(node): ".utf8), UInt8(ascii: "\n"))
    let lines = bytes.dropLast(bytes.last == newline ? 1 : 0).split(
      separator: newline, omittingEmptySubsequences: false)
    return lines.flatMap { line -> [UInt8] in label + line + [newline] }
  }

  /// The fields that `job run --json` prints for a single job.
  var json: JSON {
    var object: JSONObject = ["job_id": .string(id), "status": .string(status)]
    if let node { object["node"] = .string(node) }
    if let error {
      object["error"] = .string(error)
    } else if problem == nil || isPartial {
      object["success"] = .string(decision ?? String(decoding: stdout, as: UTF8.self))
      if isSkipped { object["skipped"] = true }
      if String(validating: stdout, as: UTF8.self) == nil { object["base64"] = .string(Base64.encode(stdout)) }
      if let allowedFailure { object["allowed_failure"] = .string(allowedFailure) }
      if isTruncated { object["truncated"] = true }
      if masked > 0 { object["masked"] = .int(masked) }
    }
    return .object(object)
  }
}

import JSONRPC
import Supervisor
import SupervisorClient
import TLS

/// A job that a remote worker has fetched, whose owner it reaches through the `work.*` methods.
struct HTTPSource: WorkSource {
  let job: Job
  let lease: WorkLease
  let length: Duration
  var place: AttemptWindow.Place?
  private var assignment: Assignment
  private let client: SupervisorClient
  private let worker: RemoteWorker

  /// Decodes an element of the result of `work.fetch`.
  init?(_ item: JSON, client: SupervisorClient, worker: RemoteWorker) {
    guard let lease = item["lease"]?.stringValue.flatMap(WorkLease.init(text:)),
      let seconds = item["lease_seconds"]?.doubleValue, let job = item["job"].flatMap({ Job(leased: $0) })
    else { return nil }
    self.job = job
    self.lease = lease
    length = .seconds(seconds)
    self.client = client
    self.worker = worker
    assignment = Assignment(job)
    assignment.attempt = item["attempt"]?.intValue.map { Int($0) }
    assignment.maxResultBytes = item["max_result_bytes"]?.intValue.map { Int($0) }
    for (name, value) in item["secrets"]?.objectValue?.members ?? [] {
      assignment.secrets[VariableName(trusted: name)] = value.stringValue
    }
  }

  func fetch() async -> Assignment? { assignment }

  var pollsForStops: Bool { true }

  func freeSlot() async { await worker.freeSlot(of: lease) }

  func renew(within time: Duration) async throws(WorkSourceError) -> RenewalState {
    do throws(ClientError) {
      let answer = try await client.call("work.renew", ["leases": [.string(lease.text)]], timeout: time)
      return answer[0]?["state"]?.stringValue.flatMap { RenewalState(rawValue: $0) } ?? .lost
    } catch {
      throw WorkSourceError(error)
    }
  }

  func keep(_ pieces: [OutputPiece]) async throws(WorkSourceError) {
    for piece in pieces {
      let output = piece.output
      let params: JSON = [
        "lease": .string(lease.text), "number": .int(Int64(piece.number)), "encoding": "base64",
        "stdout": .string(Base64.encode(output.stdout)), "stderr": .string(Base64.encode(output.stderr)),
        "stdout_dropped": .int(Int64(output.stdoutDropped)), "stderr_dropped": .int(Int64(output.stderrDropped)),
      ]
      do throws(ClientError) { _ = try await client.call("work.output", params) } catch { throw WorkSourceError(error) }
    }
  }

  func finish(_ report: AttemptReport) async throws(WorkSourceError) {
    var report = report
    do throws(WorkSourceError) { try await keep(report.unstored) } catch {
      // Output that is refused must not cost the job its result, unless it leaves a large log cut short.
      if case .transient = error { throw error }
      await worker.noteRefusedOutput(of: job.id, error)
      if report.isStreamed, report.end.isSuccess { report.end = .aborted("its output was refused: \(error)") }
    }
    do throws(ClientError) { try await worker.deliver(report, of: lease) } catch { throw WorkSourceError(error) }
  }
}

extension WorkSourceError {
  fileprivate init(_ error: ClientError) { self = error.isTransient ? .transient("\(error)") : .refused("\(error)") }
}

extension ClientError {
  /// Whether the error is transient: no node is reachable, or none can serve the request now.
  var isTransient: Bool {
    switch self {
    case .rpc(let code, _, _): code == ErrorCode.unreachable || code == ErrorCode.unavailable
    case .httpStatus(_, let status, _): status >= 500
    // A killed node may leave a truncated response.
    case .cannotConnect, .notSecured, .connectionLost, .invalidAnswer, .timedOut, .cancelled: true
    }
  }

  /// Whether a node responded with this error code.
  func has(_ code: Int) -> Bool { if case .rpc(code, _, _) = self { true } else { false } }
}

extension Job {
  /// Decodes a leased job, trusting the node's validation of its names.
  fileprivate convenience init?(leased json: JSON) {
    func text(_ name: String) -> String? { json[name]?.stringValue }
    guard let id = text("id"), let caller = text("caller_id"), let context = text("context_id"),
      let payload = text("payload"), let runner = text("runner"), let executor = text("executor"),
      let timeout = json["timeout"]?.doubleValue
    else { return nil }
    var environment: [VariableName: String] = [:]
    for (name, value) in json["env_vars"]?.objectValue?.members ?? [] {
      environment[VariableName(trusted: name)] = value.stringValue
    }
    var options = JobOptions(text: nil, attachments: JobAttachments { json[$0] }) ?? .plain
    options.rules = StepRules(text: text("rules") ?? (json["strict"] == .bool(true) ? "strict" : ""))
    options.directory = text("directory")
    options.waitFor = text("wait_for").flatMap { WaitFor(rawValue: $0) }
    self.init(
      id: JobID(trusted: id), callerID: caller, contextID: context, payload: payload,
      runner: RunnerName(trusted: runner), executor: ExecutorName(trusted: executor), timeoutSeconds: timeout,
      environment: environment, options: options)
  }
}

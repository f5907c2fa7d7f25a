import JSONRPC
import JobFiles

// An older node ignores the fields that it does not know, and would run a job without its arguments.

extension SupervisorClient {
  /// A test compares this with `JobField`, whose module would bring the whole cluster into a client.
  static let featuresByField = [
    "args": "args", "stdin": "files", "inputs": "files", "artifacts": "files", "input_from": "files",
    "secret_env": "secrets", "resources": "resources", "require": "resources", "directory": "directory",
    "wait_for": "wait_for",
    // These came in one release.
    "strict": "strict", "always": "strict", "allow_failure": "strict",
  ]

  /// Throws unless the cluster supports all fields of a retry, or of the jobs that a call creates.
  func confirmSupport(for method: String, _ params: JSON) async throws(ClientError) {
    if method == "job.retry" || method == "jobs.retry", params.callFields["timeout"]?.isNull == false {
      return try await requireRetryTimeout(secret: params.callFields["secret"])
    }
    guard method == "jobs.create" || method == "job.run" || method == "jobs.submit" else { return }
    let fields = params.callFields
    for job in fields["jobs"]?.arrayValue ?? [fields["job"] ?? .null] {
      for (field, feature) in Self.featuresByField where job[field]?.isNull == false && job[field] != .bool(false) {
        _ = try await require(feature, for: field, secret: fields["secret"])
      }
    }
  }

  /// The limits on a job's files. Throws if the cluster does not support files.
  package func fileLimits() async throws(ClientError) -> FileLimits {
    let support = try await require("files", for: "files", secret: .none)
    var limits = FileLimits()
    if let bytes = support["max_file_bytes"]?.intValue { limits.bytes = Int(bytes) }
    if let count = support["max_files"]?.intValue { limits.count = Int(count) }
    return limits
  }

  /// Whether the cluster keeps the times and links of files. Only a yes is remembered, since it may be upgraded.
  package func keepsFileMetadata() async throws(ClientError) -> Bool {
    if support["file_metadata"] != .bool(true) {
      support = try await plainAnswer(to: "node.features", .object([:]), timeout: nil).result
    }
    return support["file_metadata"] == .bool(true)
  }

  private func requireRetryTimeout(secret: JSON?) async throws(ClientError) {
    if support["retry_timeout"] == .bool(true) { return }
    try await fetchSupport(secret: secret)
    if support["retry_timeout"] == .bool(true) { return }
    throw .rpc(
      code: ErrorCode.wrongState,
      message: "A node is too old for a retry with a timeout; upgrade every member to 0.4.0 or later", data: .none)
  }

  private func fetchSupport(secret: JSON?) async throws(ClientError) {
    var params = JSONObject()
    params["secret"] = secret
    do throws(ClientError) {
      support = try await plainAnswer(to: "node.features", .object(params), timeout: nil).result
    } catch {
      guard case .rpc(ErrorCode.methodNotFound, _, _) = error else { throw error }
    }
  }

  private func require(_ feature: String, for field: String, secret: JSON?) async throws(ClientError) -> JSON {
    func isSupported() -> Bool { support["features"]?.strings?.contains(feature) ?? false }
    if isSupported() { return support }
    try await fetchSupport(secret: secret)
    if isSupported() { return support }
    let release = ["args", "files", "secrets"].contains(feature) ? "0.2.0" : feature == "wait_for" ? "0.6.0" : "0.4.0"
    throw .rpc(
      code: ErrorCode.wrongState,
      message: "A node is too old for jobs with \(field); upgrade every member to \(release) or later", data: .none)
  }
}

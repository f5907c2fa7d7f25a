import JSONRPC
import Supervisor
import Terminal

/// A job that a command is about to create.
struct NewJob {
  let id: String
  var fields: JSONObject
  /// The times that were given relative to now.
  var offsets: [(flag: String, field: String, milliseconds: Int64)] = []

  /// A stored offset is counted from `created_at`, so it is off by the call's latency and the clock skew.
  private static let toleranceMilliseconds: Int64 = 60_000

  /// The parameters of `jobs.create` and `job.run`, which apply the defaults of `jobs.submit` only on request.
  var params: JSON { ["job": .object(fields), "defaults": true] }

  /// Creates the job, unless the same command has created it before.
  ///
  /// A relative time resolves differently on each run, which is a conflict to the node. So this takes over the stored
  /// times if their offsets match, and lets the node compare all other fields.
  /// - Parameter starts: whether the same write queues it, so that no interruption leaves a job that never starts.
  mutating func create(on node: NodeConnection, starts: Bool = false) async throws(CommandFailure) {
    do throws(CommandFailure) { try await send(to: node, starts: starts) } catch {
      guard error.code == ErrorCode.conflict, let notice = await adoptTimes(of: id, on: node) else { throw error }
      try await send(to: node, starts: starts)
      StandardStreams.error(notice)
    }
  }

  private func send(to node: NodeConnection, starts: Bool) async throws(CommandFailure) {
    guard starts else {
      _ = try await node.call("jobs.create", params)
      return
    }
    let result = try await node.call("jobs.submit", ["jobs": [.object(fields)]])
    guard result.elements.count == 1 else { throw .unexpected("jobs.submit", result) }
    guard let error = result.elements[0]["error"] else { return }
    throw node.failure(ofSubmitted: error)
  }

  /// Replaces the relative times with those of an existing job, if their offsets match.
  /// - Returns: a notice for the user, or `nil` if nothing was replaced.
  mutating func adoptTimes(of id: String, on node: NodeConnection) async -> String? {
    guard !offsets.isEmpty, let stored = try? await node.details(ofJob: id),
      let createdAt = Self.milliseconds(stored["created_at"])
    else { return nil }
    for offset in offsets {
      guard let time = Self.milliseconds(stored[offset.field]),
        abs(time - createdAt - offset.milliseconds) <= Self.toleranceMilliseconds
      else { return nil }
    }
    for offset in offsets { fields[offset.field] = stored[offset.field] }
    let kept = offsets.map { "\($0.flag) \(stored[cell: $0.field])" }.joined(separator: " ")
    return "job \(id) already exists; keeping \(kept)\n"
  }

  private static func milliseconds(_ time: JSON?) -> Int64? {
    time?.stringValue.flatMap { Timestamp(rfc3339: $0) }?.milliseconds
  }
}

extension NodeConnection {
  /// Translates the error that `jobs.submit` returns for one job.
  func failure(ofSubmitted error: JSON) -> CommandFailure {
    var (message, data) = (error[cell: "message"], error["data"])
    if let (name, remark) = Self.fault(ofSubmitted: error) {
      let details = (data?.objectValue ?? [:]).overridden(by: ["field": .string("job\(name)")])
      (message, data) = ("job\(name)\(remark)", .object(details))
    }
    return failure(.rpc(code: Int(error["code"]?.intValue ?? 0), message: message, data: data), calling: "jobs.submit")
  }

  /// Returns the field of the job that such an error is about, as `.NAME`, and what the message says of it.
  static func fault(ofSubmitted error: JSON) -> (name: String, remark: String)? {
    JSONRPCError(code: Int(error["code"]?.intValue ?? 0), message: error[cell: "message"], data: error["data"]).fault
      .map {
        // The field is `params.jobs[N].NAME` or `params.job.NAME`.
        (String($0.0.trimmingPrefix("params.").drop { $0 != "." }), String($0.1))
      }
  }
}

import Cluster
import JSONRPC
import Supervisor

// The one place where the domain's errors become JSON-RPC errors.

extension JSONRPCError {
  init(_ error: SupervisorError) {
    let plain = Self(withoutCause: error)
    self = error.cause.map { plain.adding(cause: $0.rawValue) } ?? plain
  }

  private init(withoutCause error: SupervisorError) {
    switch error {
    case .outOfScope(let id): self = .notFound("job", id.rawValue)
    case .runnerNotFound(let name): self = .notFound("runner", name.rawValue)
    case .queueConflict(let name, let queue):
      self = .conflict(
        "Runner \"\(name)\" is registered with queue \"\(queue)\"",
        data: ["runner": .string(name.rawValue), "queue": .string(queue.rawValue)])
    case .runnerState(let name, let state, let reason):
      self = .wrongState(
        "Runner \"\(name)\" is \(state.rawValue): \(reason)",
        data: ["runner": .string(name.rawValue), "state": .string(state.rawValue)])
    case .executorNotAllowed(_, let runner, let allowed):
      let names = allowed.map(\.rawValue).joined(separator: ", ")
      let field = "params.job.executor"
      let invalid = Self.invalidParams(field: field, expected: "an executor of runner \"\(runner)\" (\(names))")
      self = JSONRPCError(code: invalid.code, message: "Invalid params: \(field): \(error)", data: invalid.data)
    case .invalidJob(let field, let reason):
      self = .invalidField("params.job.\(field)", reason)
    case .stopping: self = .unavailable("the node is stopping", retryAfterMilliseconds: 1000)
    case .joining: self = .unavailable("the node is joining its cluster", retryAfterMilliseconds: 500)
    case .nodeNotReached(let node, let reason): self = .unreachable([node], reason, outcome: "not_done")
    case .callLost(let node, let reason): self = .unreachable([node], reason, outcome: "unknown")
    case .ownerUnreachable(let nodes, let reason): self = .unreachable(nodes, reason)
    case .noMajority(let nodes): self = .unreachable(nodes, SupervisorError.noMajorityReason, outcome: "not_done")
    case .nameHeld(let id, let nodes):
      self = .unreachable(nodes, SupervisorError.heldNameReason(id), outcome: "unknown", job: id)
    case .moving(let id, let node):
      self = .unreachable([node], "job \(id) waits for the new owner of its runner", job: id)
    case .nodeUnavailable(let node?, let reason):
      self = JSONRPCError(
        code: ErrorCode.notFound, message: "No node \"\(node)\": \(reason)", data: ["node": .string(node.rawValue)])
    case .nodeUnavailable(nil, let reason):
      self = .wrongState("Not possible: \(reason)", data: ["reason": .string(reason)])
    case .leaseOver(let id):
      self = .wrongState(
        "Job \"\(id)\" no longer belongs to this worker: the lease has ended", data: ["job": .string(id.rawValue)])
    case .duplicate(let id):
      self = .conflict("Job \"\(id)\" has the same unique key", data: ["job": .string(id.rawValue)])
    case .store(let error): self.init(error)
    }
  }

  private init(_ error: JobStoreError) {
    switch error {
    case .notFound(let id): self = .notFound("job", id.rawValue)
    case .conflict(let id):
      self = .conflict(
        "Job \"\(id)\" already exists with different fields", data: ["job": .string(id.rawValue)])
    case .wrongState(let id, let status):
      self = .wrongState(
        "Job \"\(id)\" is \(status.rawValue)",
        data: ["job": .string(id.rawValue), "status": .string(status.rawValue)])
    case .unavailable(let reason, let milliseconds):
      self = .unavailable(reason, retryAfterMilliseconds: milliseconds)
    case .invalidCursor:
      self = .invalidParams(field: "params.cursor", expected: "the value of next from an earlier page")
    case .cancelled: self = .unavailable("the call was cancelled", retryAfterMilliseconds: 1000)
    case .fenced(let id):
      self = .unavailable("the runner of job \(id) is changing its owner", retryAfterMilliseconds: 100)
    }
  }
}

extension SupervisorAPI {
  /// Runs `body` on behalf of the caller's key, so that job events record who caused them. The key's name travels in
  /// the task-local `ClusterSystem.origin`.
  func attributed<Value>(to grant: Grant, _ body: () async -> Value) async -> Value {
    await ClusterSystem.$origin.withValue(name(of: grant)) { await body() }
  }

  /// The key, as the audit log names it.
  func name(of grant: Grant) -> String { grant.label.map { audit?.name(of: $0) ?? "a key" } ?? "no key" }

  /// Like `attributed`, but also converts a domain error to a JSON-RPC error.
  func changing<Value>(
    by grant: Grant, _ body: () async throws(SupervisorError) -> Value
  ) async throws(JSONRPCError) -> Value {
    let outcome = await attributed(to: grant) { () async -> Result<Value, SupervisorError> in
      do throws(SupervisorError) { return .success(try await body()) } catch { return .failure(error) }
    }
    do { return try outcome.get() } catch { throw JSONRPCError(error) }
  }
}

/// Like `mapErrors`, for a read of events, whose cursor is the parameter `after`.
func mapEventErrors<Value>(_ body: () async throws(SupervisorError) -> Value) async throws(JSONRPCError) -> Value {
  do { return try await body() } catch {
    guard case .store(.invalidCursor) = error else { throw JSONRPCError(error) }
    throw .invalidParams(field: "params.after", expected: "the cursor of an earlier page or event")
  }
}

/// Runs `body` and converts a domain error to a JSON-RPC error.
func mapErrors<Value>(
  _ body: () async throws(SupervisorError) -> Value
) async throws(JSONRPCError) -> Value {
  do { return try await body() } catch { throw JSONRPCError(error) }
}

/// Like `mapErrors`, for a writer of the catalog, which throws its own refusals and the errors of its host.
func mapCatalogErrors<Value>(_ body: () async throws -> Value) async throws(JSONRPCError) -> Value {
  do { return try await body() } catch let error as SupervisorError { throw JSONRPCError(error) } catch {
    throw error as? JSONRPCError ?? .internalError("\(error)")
  }
}

// The domain's errors as text, for logs and status fields.

extension SupervisorError: CustomStringConvertible {
  /// What is wrong, as a clause for a log line.
  public var description: String {
    switch self {
    case .runnerNotFound(let name): "runner \"\(name)\" does not exist"
    case .queueConflict(let name, let queue): "runner \"\(name)\" is registered with queue \"\(queue)\""
    case .runnerState(let name, let state, let reason): "runner \"\(name)\" is \(state.rawValue): \(reason)"
    case .executorNotAllowed(let executor, let runner, let allowed):
      "runner \"\(runner)\" does not allow executor \"\(executor)\" (allowed: \(Self.list(allowed)))"
    case .invalidJob(let field, let reason): "\(field) \(reason)"
    case .stopping: "the node is stopping"
    case .joining: "the node is joining its cluster"
    case .nodeNotReached(let node, let reason), .callLost(let node, let reason): "cannot reach \(node): \(reason)"
    case .ownerUnreachable(let nodes, let reason): "cannot reach \(Self.list(nodes)): \(reason)"
    case .moving(let id, let node): "job \"\(id)\" is being transferred to node \(node)"
    case .nodeUnavailable(let node?, let reason): "node \(node) is unavailable: \(reason)"
    case .nodeUnavailable(nil, let reason): reason
    case .outOfScope(let id): JobStoreError.notFound(id).description
    case .leaseOver(let id): "the lease of job \"\(id)\" has ended"
    case .duplicate(let id): "job \"\(id)\" has the same unique key"
    case .noMajority(let nodes): "cannot reach \(Self.list(nodes)): \(Self.noMajorityReason)"
    case .nameHeld(let id, let nodes): "cannot reach \(Self.list(nodes)): \(Self.heldNameReason(id))"
    case .store(let error): error.description
    }
  }

  package static let noMajorityReason =
    "the reachable nodes are no majority; start the others, or run `cluster forget NODE --dead` for a machine that is off"

  package static func heldNameReason(_ id: JobID) -> String {
    "the id or unique key of job \"\(id)\" may be in use there; try again when the node is back, or forget it"
  }

  private static func list(_ names: [some Name]) -> String { names.map(\.rawValue).joined(separator: ", ") }
}

extension JobStoreError: CustomStringConvertible {
  /// What is wrong, as a clause for a log line.
  public var description: String {
    switch self {
    case .notFound(let id): "job \"\(id)\" does not exist"
    case .conflict(let id): "job \"\(id)\" already exists with different fields"
    case .wrongState(let id, let status): "job \"\(id)\" is \(status.rawValue)"
    case .unavailable(let reason, _): reason
    case .invalidCursor: "the cursor is invalid"
    case .cancelled: "the call was cancelled"
    case .fenced(let id): "the runner of job \"\(id)\" has another owner"
    }
  }
}

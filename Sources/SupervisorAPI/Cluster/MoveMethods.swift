import JSONRPC
import Supervisor

/// The parameters of `store.move`.
package struct MoveRequest: Sendable {
  package static let maximumURLBytes = 4096
  fileprivate static let maximumOmittedNodes = 1000

  package let url: String
  /// The members that are down, and whose jobs are given up.
  package let without: [NodeName]
  package let isDryRun: Bool
  package let leaseSeconds: Double?
}

/// Moves a node and its peers from SQLite to PostgreSQL.
package protocol StoreMover: Sendable {
  /// Continues the move for a few seconds at most, and returns the result of `store.move`.
  /// - Parameter onStart: called before the first change, unless the call continues an earlier one.
  func move(_ request: MoveRequest, onStart: @escaping @Sendable () -> Void) async throws(SupervisorError) -> JSON
  /// Ends the pause of a move that is not committed yet, and returns the result of `store.move`.
  func cancel() async throws(SupervisorError) -> JSON
  /// Returns why a connection string is invalid, without quoting it.
  func problem(withURL url: String) -> String?
}

extension SupervisorAPI {
  var moveMethods: [String: Method<APICall>] {
    [
      "store.move": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(
          params, call, fields: ["secret", "postgres", "without", "dry_run", "cancel", "node_lease_seconds"])
        let url = try params.optionalString("postgres", atMostBytes: MoveRequest.maximumURLBytes)
        let limit = MoveRequest.maximumOmittedNodes
        let without = try params.list("without", count: 0...limit, expected: "at most \(limit) names of nodes") {
          $0.stringValue.flatMap { try? NodeName($0) }
        }
        let isDryRun = try params.bool("dry_run", default: false)
        let lease = try params.seconds("node_lease_seconds", in: PeerLease.allowedSeconds)
        guard let storeMover else { throw JSONRPCError(.nodeUnavailable(nil, "this node cannot move its store")) }
        let record: @Sendable () -> Void = { audit?.accepted("store.move", params, call, authenticator) }
        if try params.bool("cancel", default: false) {
          guard url == nil, without == nil, lease == nil, !isDryRun else {
            throw params.invalid("cancel", expected: "no other field")
          }
          record()
          return try await mapErrors { () async throws(SupervisorError) in try await storeMover.cancel() }
        }
        guard let url else { throw params.invalid("postgres", expected: "a connection string") }
        if let problem = storeMover.problem(withURL: url) { throw .invalidField(params.field("postgres"), problem) }
        let request = MoveRequest(url: url, without: without ?? [], isDryRun: isDryRun, leaseSeconds: lease)
        return try await mapErrors { () async throws(SupervisorError) in
          try await storeMover.move(request, onStart: record)
        }
      }
    ]
  }
}

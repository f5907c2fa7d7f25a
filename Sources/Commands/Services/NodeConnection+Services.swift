import JSONRPC
import Terminal

extension NodeConnection {
  /// Returns the name of the node on which a `one` service runs, and waits while it is starting or moving.
  func host(of first: JSON) async throws -> JSON {
    var service = first
    let name = first[cell: "name"]
    if first["nodes"] == "all" { throw CommandFailure.usage("--pin: service \(name) runs on all nodes") }
    while true {
      let copies = (service["copies"]?.elements ?? []).filter { $0["state"] != "stopping" }
      let nodes = Set(copies.map { $0[cell: "node"] })
      if nodes.count == 1, let node = nodes.first { return .string(node) }
      guard nodes.isEmpty, ["starting", "updating"].contains(service[cell: "state"]) else {
        throw CommandFailure.failed(
          "--pin: service \(name) runs on \(nodes.isEmpty ? "no node" : "several nodes"), so it is not pinned",
          hints: ["name its node with `hero-supervisor service update \(name) --node NAME`"])
      }
      try await Task.sleep(for: .milliseconds(100))
      service = try await poll("service.get", ["name": .string(name)])
    }
  }

  static func isTemporary(_ failure: CommandFailure) -> Bool {
    failure.status == .unreachable || failure.isTransient
  }

  /// Calls a method that is safe to repeat, retrying for long enough to outlast a node's restart.
  func poll(_ method: String, _ params: JSON) async throws(CommandFailure) -> JSON {
    try await outlastingFailover { () async throws(CommandFailure) in try await silent.call(method, params) }
  }

  func outlastingFailover(_ call: () async throws(CommandFailure) -> JSON) async throws(CommandFailure) -> JSON {
    let deadline = ContinuousClock.now + .seconds(30)
    while true {
      do throws(CommandFailure) { return try await call() } catch {
        guard Self.isTemporary(error), ContinuousClock.now < deadline, !Task.isCancelled else { throw error }
      }
      try? await Task.sleep(for: .milliseconds(500))
    }
  }
}

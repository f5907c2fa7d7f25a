import JSONRPC
import Terminal

/// Watches a service that a drain or a rebalance has moved, until it works on another node or has failed.
struct ServiceArrival {
  let name: String
  /// The node that it leaves.
  let origin: String
  let node: NodeConnection

  /// Longer than a failing service stays on a node before it tries the next.
  private static let patience = Duration.seconds(15)

  /// Returns `nil` once the service works, or else its last trouble.
  /// - Parameter checkTime: throws to end the wait.
  func wait(checkTime: () throws(CommandFailure) -> Void = {}) async throws(CommandFailure) -> String? {
    var (shown, hosts, lastProgress) = ("", Set<String>(), ContinuousClock.now)
    while let service = try await service(), let trouble = trouble(of: service) {
      let present = Set((service["copies"]?.elements ?? []).map { $0[cell: "node"] })
      let hasFailed = ["failing", "waiting", "halted"].contains(service[cell: "state"]) && !present.contains(origin)
      let isStuck = hasFailed || remainsOnOrigin(service)
      if !isStuck || !present.isSubset(of: hosts) { lastProgress = .now }
      hosts.formUnion(present)
      if lastProgress.duration(to: .now) > Self.patience { return trouble }
      let line = ServiceProgress.summary(of: service)
      if exchange(&shown, with: line) != line, !present.contains(origin) { StandardStreams.error("\(line)\n") }
      try checkTime()
      try? await Task.sleep(for: .milliseconds(200))
    }
    return nil
  }

  /// `nil` if it has been deleted.
  private func service() async throws(CommandFailure) -> JSON? {
    do throws(CommandFailure) { return try await node.poll("service.get", ["name": .string(name)]) } catch {
      guard error.code == ErrorCode.notFound else { throw error }
      return .none
    }
  }

  /// A service that fails on its new node goes back, and is healthy there.
  private func remainsOnOrigin(_ service: JSON) -> Bool {
    service["copies"]?.elements.contains { $0[cell: "node"] == origin && $0["state"] != "stopping" } == true
  }

  /// Returns why the service does not work elsewhere; `nil` if it does, or should not run.
  func trouble(of service: JSON) -> String? {
    if service["stopped_by"] != nil || service["count"]?.intValue == 0 { return nil }
    let copies = service["copies"]?.elements ?? []
    let healthy = copies.count { $0["state"] == "healthy" && $0[cell: "node"] != origin }
    let desired = Int(service["desired"]?.intValue ?? 0)
    if desired > 0, healthy >= desired, service["state"] != "failing", service["unproven"] != true { return nil }
    if remainsOnOrigin(service) { return "service \(name) is still on \(origin), or has returned there" }
    return "service \(ServiceProgress.summary(of: service))" + (service["reason"]?.stringValue.map { " (\($0))" } ?? "")
  }
}

import EventLoop
import JSONRPC
import Supervisor
import Synchronization

// What the runner methods do with a runner's services.

/// The runners that were told to stop while that could not be noted in their services' records.
final class UnrecordedStops: Sendable {
  let runners = Mutex<Set<RunnerName>>([])
}

/// An error as the log shows it.
private struct StopFailure: Error, CustomStringConvertible {
  let description: String
}

extension SupervisorAPI {
  func startRunner(_ name: RunnerName, _ grant: Grant) async throws(JSONRPCError) {
    unrecordedStops.runners.withLock { _ = $0.remove(name) }
    try await changing(by: grant) { () async throws(SupervisorError) in try await registry.runners.start(name) }
    if !ownedServices(name).isEmpty { try await writers.services.setRunnerStop(nil, of: [name]) }
  }

  /// The jobs end first, because the services may be the workers that run them.
  func stopRunner(_ name: RunnerName, force: Bool, _ grant: Grant) async throws(JSONRPCError) {
    // The runner must stop even if the records cannot be written. The second write then reports that.
    if !ownedServices(name).isEmpty, (try? await writers.services.setRunnerStop(.pending, of: [name])) == nil {
      unrecordedStops.runners.withLock { _ = $0.insert(name) }
    }
    try await changing(by: grant) { () async throws(SupervisorError) in
      try await registry.runners.stop(name, force: force)
    }
    let services = ownedServices(name)
    if services.isEmpty { return }
    try await writers.services.setRunnerStop(force ? .forced : .pending, of: [name])
    unrecordedStops.runners.withLock { _ = $0.remove(name) }
    try await stopPendingServices(of: name)
  }

  /// Services that are tied to a node stop last, because they hold the data that the others need until they have ended.
  private func stopPendingServices(of runner: RunnerName) async throws(JSONRPCError) {
    for isTied in [false, true] {
      let services = ownedServices(runner).filter {
        ($0.pin.node != nil || $0.staysWithFiles && !$0.current.program.isWorker) == isTied
      }
      if services.isEmpty { continue }
      try await writers.services.completeRunnerStop(of: services)
      await registry.services.waitForServices(services.map(\.name))
    }
  }

  /// Stops the services after a `stopRunner` that was interrupted, or could not write. Runs until it is cancelled.
  package func completeRunnerStops() async {
    // A call that is still there needs a moment to say whether its stop is forced.
    var idle: Set<RunnerName> = []
    await registry.loop.repeating("stop the services of a stopped runner", every: .seconds(2), logger: logger) {
      let earlier = exchange(&idle, with: [])
      do throws(JSONRPCError) {
        try await recordStops()
        for name in registry.catalog.services.stoppingRunners {
          let status = await registry.local.runners[name]?.status(queued: 0)
          if status?.state == .stopped, status?.running == 0 { idle.insert(name) }
        }
        _ = try await Array(idle.intersection(earlier)).concurrentMapUntilFailure(atOnce: 64) {
          (name) async throws(JSONRPCError) in try await stopPendingServices(of: name)
        }
      } catch {
        throw StopFailure(description: error.message)
      }
    }
  }

  /// A forced stop is noted as pending too, which has no effect if another node has started the runner since.
  private func recordStops() async throws(JSONRPCError) {
    let names = unrecordedStops.runners.withLock { $0 }
    if names.isEmpty { return }
    try await writers.services.setRunnerStop(.pending, of: Array(names))
    unrecordedStops.runners.withLock { $0.subtract(names) }
  }

  /// The services go first, so that an interrupted removal leaves none to a later runner of this name.
  func removeRunner(_ name: RunnerName, _ grant: Grant, _ params: Params, _ call: APICall) async throws(JSONRPCError) {
    try writers.services.requireUnserved(name)
    let services = ownedServices(name)
    if !services.isEmpty {
      do throws(JSONRPCError) { try requireServiceRights(params, call) } catch {
        throw .unauthorized(
          "runner \"\(name)\" has services, so removing it needs an admin key, or the scopes \"register\" and \"user\"")
      }
      try await writers.services.removeAll(of: name)
    }
    try await changing(by: grant) { () async throws(SupervisorError) in try await writers.runners.remove(name) }
    if let warning = writers.runners.warning(onRemoving: name) { logger.notice("\(warning)") }
    if !services.isEmpty { await registry.services.waitForServices(services.map(\.name)) }
  }

  /// Leaves out commands and errors, which a `register` key may not read.
  func addingServices(of name: RunnerName, to status: JSON, _ call: APICall) async -> JSON {
    let services = ownedServices(name)
    guard !services.isEmpty, var object = status.objectValue else { return status }
    let summaries = await registry.services.serviceStatuses(services, isDetailed: false).map { status -> JSON in
      let summary: JSON = [
        "name": .string(status.service.name.rawValue), "state": .string(status.state.rawValue),
        "ready": .int(Int64(status.ready)), "desired": .int(Int64(status.desired)),
      ]
      return call.marking(summary, lacking: status.unreachable)
    }
    object["services"] = .array(summaries)
    return .object(object)
  }

  private func ownedServices(_ name: RunnerName) -> [Service] { registry.catalog.services.services(of: name) }
}

import Cluster
import Distributed
import EventLoop
import Synchronization

/// Calls other nodes and maps transport failures to `SupervisorError`.
final class Peers: Sendable {
  private let system: ClusterSystem
  /// Call latencies. Excludes calls that wait for a job or an event, recognized by a longer timeout or none.
  let latencies = Histogram(.short)
  // Locked because several actors use it. They share one loop, so the lock is never contended.
  private let supervisors = Mutex<[NodeName: NodeSupervisor]>([:])

  init(_ system: ClusterSystem) { self.system = system }

  /// Runs `body` against another node's supervisor.
  /// - Parameters:
  ///   - limit: the timeout; `nil` waits for as long as the node is alive.
  ///   - what: describes the request in error messages.
  func ask<Value: Sendable>(
    _ node: NodeName, within limit: Duration? = ClusterSystem.defaultLimit, _ what: @autoclosure () -> String,
    _ body: (NodeSupervisor) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    let start = ContinuousClock.now
    defer { if let limit, limit <= ClusterSystem.defaultLimit { latencies.add(start.duration(to: .now)) } }
    do {
      let supervisor = try supervisor(of: node)
      if limit == ClusterSystem.defaultLimit { return try await body(supervisor) }
      return try await ClusterSystem.$limit.withValue(limit) { try await body(supervisor) }
    } catch let error as SupervisorError {
      throw error
    } catch ClusterError.unreachable(_, let reason) {
      throw .nodeNotReached(node, "\(what()): \(reason)")
    } catch ClusterError.cancelled {
      throw .store(.cancelled)
    } catch ClusterError.overloaded {
      throw .store(.unavailable("node \(node) is overloaded", retryAfterMilliseconds: 1000))
    } catch {
      throw .callLost(node, "\(what()): \(error)")
    }
  }

  /// Sends the same notification to several nodes concurrently, and ignores failures.
  func notify(_ nodes: [NodeName], _ body: @escaping @Sendable (NodeSupervisor) async throws -> Void) async {
    _ = await nodes.concurrentMap(on: system.loop) {
      try? await self.ask($0, within: .seconds(5), "notification", body)
    }
  }

  private func supervisor(of node: NodeName) throws -> NodeSupervisor {
    if let known = supervisors.withLock({ $0[node] }) { return known }
    let found = try NodeSupervisor.resolve(id: NodeSupervisor.id(at: node), using: system)
    // This node's own supervisor retains `Peers`, so caching it would make a cycle.
    if node.member != system.node { supervisors.withLock { $0[node] = found } }
    return found
  }
}

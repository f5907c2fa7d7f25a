import Cluster
import EventLoop

/// The calls of the peer protocol. Each is declared in the lowest layer that sends or serves it.
///
/// An identifier and the encoding of its arguments and response never change. Some identifiers look like mangled Swift
/// names, but are opaque. Give a new call a short one, such as `job.find`.
package enum Calls {}

/// A node to call, which may be this one.
package struct Peer: Sendable {
  package let name: NodeName
  private let system: ClusterSystem
  private let limit: Duration?

  /// - Parameter limit: the timeout of each remote call; `nil` waits for as long as the node is alive.
  package init(_ name: NodeName, in system: ClusterSystem, within limit: Duration?) {
    (self.name, self.system, self.limit) = (name, system, limit)
  }

  package func call<Arguments, Response>(_ call: Call<Arguments, Response>, _ arguments: Arguments) async throws
    -> Response
  {
    try await system.send(call, arguments, to: name.member, within: limit)
  }

  package func call<Response>(_ call: Call<Void, Response>) async throws -> Response { try await self.call(call, ()) }
}

/// Calls other nodes and maps transport failures to `SupervisorError`.
package final class Peers: Sendable {
  package let system: ClusterSystem
  /// Call latencies. Excludes calls that wait for a job or an event, recognized by a longer timeout or none.
  package let latencies = Histogram(.short)

  package init(_ system: ClusterSystem) { self.system = system }

  /// Runs `body` against another node.
  /// - Parameters:
  ///   - limit: the timeout; `nil` waits for as long as the node is alive.
  ///   - what: describes the request in error messages.
  package func ask<Value: Sendable>(
    _ node: NodeName, within limit: Duration? = ClusterSystem.defaultLimit, _ what: @autoclosure () -> String,
    _ body: (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    let start = ContinuousClock.now
    defer { if let limit, limit <= ClusterSystem.defaultLimit { latencies.add(start.duration(to: .now)) } }
    do {
      return try await body(Peer(node, in: system, within: limit))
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
  package func notify(_ nodes: [NodeName], _ body: @escaping @Sendable (Peer) async throws -> Void) async {
    _ = await nodes.concurrentMap(on: system.loop) {
      try? await self.ask($0, within: .seconds(5), "notification", body)
    }
  }
}

import Cluster
import EventLoop
import Gossip
import Synchronization

/// Sends calls to a node, to the owner of a runner or to many nodes. This node is called like any other.
package actor Router: NodeActor {
  package nonisolated let core: NodeCore
  private let placement: PlacementLoop
  /// Serves the calls to this node for as long as it is kept.
  nonisolated let server: CallServer
  /// This node.
  nonisolated let own: Peer
  /// Whether other nodes may exist.
  package nonisolated let isClustered: Bool
  package nonisolated let failures = Mutex(RoutingFailures())

  package init(_ core: NodeCore, _ placement: PlacementLoop, _ calls: CallTable, isClustered: Bool) {
    self.core = core
    self.placement = placement
    server = core.peers.system.serve(calls)
    own = Peer(core.node, in: core.peers.system, within: nil)
    self.isClustered = isClustered
  }

  /// Calls a node, which may be this one, and maps failures to `SupervisorError`.
  /// - Parameters:
  ///   - limit: the timeout of a remote call; `nil` waits for as long as the node is alive.
  ///   - what: describes the request in error messages.
  package func ask<Value: Sendable>(
    _ node: NodeName, within limit: Duration? = ClusterSystem.defaultLimit, _ what: @autoclosure @Sendable () -> String,
    _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    guard node == self.node else { return try await peers.ask(node, within: limit, what(), body) }
    do { return try await body(own) } catch let error as SupervisorError { throw error } catch {
      preconditionFailure("a call within the node failed with \(error)")
    }
  }

  /// The node on which a runner lives.
  package nonisolated func owner(of name: RunnerName) throws(SupervisorError) -> NodeName {
    guard let claim = view.claim(of: name) else {
      throw isClustered && core.lifecycle.phase == .joining ? .joining : .runnerNotFound(name)
    }
    return claim.ownerName
  }

  /// Calls the owner of a runner. Retries against the new owner if the old one lost the runner or died.
  /// - Parameter waits: whether to wait for a new owner if the current one is unreachable.
  package func askOwner<Value: Sendable>(
    of name: RunnerName, within limit: Duration? = ClusterSystem.defaultLimit, waits: Bool = true,
    _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    var (isKnown, isWaiting) = (false, false)
    defer { if isWaiting { placement.stopPrioritizingAdoption(of: name) } }
    do throws(SupervisorError) {
      return try await retrying { () async throws(SupervisorError) -> Value in
        isKnown = false
        let owner = try self.owner(of: name)
        isKnown = true
        do throws(SupervisorError) {
          try requirePresent(owner, of: name)
          return try await ask(owner, within: limit, "runner \(name)", body)
        } catch {
          if case .nodeNotReached = error, waits, isClustered {
            await placement.prioritizeAdoption(of: name)
            isWaiting = true
          }
          throw error
        }
      } when: {
        isClustered && isKnown && $0.awaitsOwner(of: name) && (waits || !$0.isUnreachable)
      }
    } catch {
      noteFailure(error, calling: name)
      throw error
    }
  }

  package nonisolated func requirePresent(_ owner: NodeName, of name: RunnerName) throws(SupervisorError) {
    guard view.isPresent(owner.member) else { throw .nodeNotReached(owner, "runner \(name) has no owner at present") }
  }

  /// Notes a call about a runner that has failed for good.
  nonisolated func noteFailure(_ error: SupervisorError, calling name: RunnerName) {
    if view.claim(of: name) != nil { failures.withLock { $0.noteCall(to: name, failedWith: error, at: .now) } }
  }

  /// Between nodes, `runnerNotFound` also means "not hosted here". A client must get a transient error for that.
  package nonisolated func forClient(_ error: SupervisorError) -> SupervisorError {
    guard isClustered, case .runnerNotFound(let name) = error, let claim = view.claim(of: name) else { return error }
    return .ownerUnreachable([claim.ownerName], "runner \(name) is being moved or removed")
  }

  package struct Answers<Value: Sendable>: Sendable {
    package var values: [Value] = []
    package var unreachable: [NodeName] = []

    package init(values: [Value] = [], unreachable: [NodeName] = []) {
      (self.values, self.unreachable) = (values, unreachable)
    }
  }

  /// Like `askAll` for all members. Those that are down count as unreachable, unless they were replaced.
  package func askMembers<Value: Sendable>(
    within limit: Duration = .seconds(5), _ body: @escaping @Sendable (Peer) async throws -> Value
  ) async -> Answers<Value> {
    let (peers, missing) = (view.ownership.peers, view.ownership.missing)
    var answers = await askAll([node] + peers, within: limit, body)
    answers.unreachable = (answers.unreachable + missing).sorted()
    return answers
  }

  /// Sends the same request to several nodes concurrently.
  package func askAll<Value: Sendable>(
    _ nodes: [NodeName], within limit: Duration = .seconds(5),
    _ body: @escaping @Sendable (Peer) async throws -> Value
  ) async -> Answers<Value> {
    let values = await nodes.concurrentMap { try? await self.ask($0, within: limit, "broadcast", body) }
    return Answers(
      values: values.compactMap(\.self), unreachable: zip(nodes, values).filter { $1 == nil }.map(\.0).sorted())
  }
}

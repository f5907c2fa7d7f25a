import Cluster
import EventLoop

/// The handlers of this node's part in an export or a move, which `StoreTransfer` installs.
package actor TransferHandlers {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var exports: ExportCall.Handler = { _ async throws(SupervisorError) in
    throw .nodeUnavailable(nil, "this node serves no exports")
  }
  private var moves: MoveCall.Handler = { _ async throws(SupervisorError) in
    throw .nodeUnavailable(nil, "this node cannot move its store")
  }
  private(set) var moveTrials: MoveTrial.Handler = { _, _ in MoveTrial() }

  package init(on loop: EventLoop) { self.loop = loop }

  func provideExports(by handler: @escaping ExportCall.Handler) { exports = handler }
  func provideMoves(by handler: @escaping MoveCall.Handler, trials: @escaping MoveTrial.Handler) {
    (moves, moveTrials) = (handler, trials)
  }

  func export(_ call: ExportCall) async throws -> WireBytes { WireBytes(try await exports(call).wireBytes) }
  func move(_ call: MoveCall) async throws -> MoveReport { try await moves(call) }
}

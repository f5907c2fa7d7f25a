import EventLoop
import JSONRPC
import Supervisor
import Synchronization

/// The calls that wait for a job's result. When the node stops or restarts, they get an error that names the job,
/// instead of losing their connections.
package final class JobWaits: Sendable {
  private typealias Call = Task<Result<JSON, JSONRPCError>, Never>

  private struct State {
    var calls: Set<Call> = []
    var interruption: String?
  }

  private let state = Mutex(State())
  private let registry: RunnerRegistry

  init(_ registry: RunnerRegistry) { self.registry = registry }

  /// Ends all present and future waits. Their jobs continue.
  /// - Parameter reason: completes "Cannot reach NODE: …".
  package func interrupt(because reason: String) {
    let calls = state.withLock { state in
      state.interruption = reason
      return state.calls
    }
    for call in calls { call.cancel() }
  }

  func wait(for id: JobID, _ body: @escaping @Sendable () async throws(JSONRPCError) -> JSON) async throws(JSONRPCError)
    -> JSON
  {
    if let reason = state.withLock({ $0.interruption }) { throw error(reason, job: id) }
    let call = Call(executorPreference: registry.loop) { await Result.of(body) }
    state.withLock { _ = $0.calls.insert(call) }
    let outcome = await withTaskCancellationHandler {
      await call.value
    } onCancel: {
      call.cancel()
    }
    let interruption = state.withLock { state in
      state.calls.remove(call)
      return state.interruption
    }
    guard case .failure(let failure) = outcome else { return try outcome.get() }
    if let interruption { throw error(interruption, job: id) }
    // A stopping node closes its links, which is no fault of its peers.
    if failure.code == ErrorCode.unreachable, failure.data?["outcome"] != "not_done",
      registry.context.lifecycle.phase > .open
    {
      throw error("the node is stopping", job: id)
    }
    throw failure
  }

  private func error(_ reason: String, job: JobID) -> JSONRPCError {
    .unreachable([registry.node], "\(reason); call again for job \"\(job)\"", outcome: "unknown", job: job)
  }
}

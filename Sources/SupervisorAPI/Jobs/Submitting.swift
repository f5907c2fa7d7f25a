import JSONRPC
import Supervisor

// Calls that create jobs name, in `Hero-Unreachable`, the members at which ids and unique keys went unchecked.

extension SupervisorAPI {
  /// Adds what a new job gets from its call: the trace, the runners that it may read, and its release.
  func submitted(_ job: Job, by grant: Grant, _ call: APICall) -> Job {
    let own = job.traced(by: call.trace).reading(from: grant.runners)
    return registry.catalog.deployments.releasing(own, submittedBy: grant.worker?.releaseID ?? call.release)
  }

  /// Like `attributed`, for a call that creates jobs.
  func submitting<Value>(by grant: Grant, _ call: APICall, _ body: () async -> Value) async -> Value {
    guard registry.submissions.checksMembers else { return await attributed(to: grant, body) }
    let outcome = await registry.submissions.uncheckedMembers { await attributed(to: grant, body) }
    call.add(unreachable: outcome.unchecked)
    return outcome.value
  }

  /// Like `changing`, for a call that creates a job.
  func creating<Value>(
    by grant: Grant, _ call: APICall, _ body: () async throws(SupervisorError) -> Value
  ) async throws(JSONRPCError) -> Value {
    let outcome = await submitting(by: grant, call) { () async -> Result<Value, SupervisorError> in
      do throws(SupervisorError) { return .success(try await body()) } catch { return .failure(error) }
    }
    do { return try outcome.get() } catch { throw JSONRPCError(error) }
  }
}

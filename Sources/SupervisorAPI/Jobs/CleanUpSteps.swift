import EventLoop
import JSONRPC
import Supervisor

// How stops and retries treat the steps with `always`.

extension SupervisorAPI {
  /// Keeps a trigger-only key from skipping the clean-up of a run.
  func checkTriggerStop(of id: JobID, _ change: ChangeRequest, _ grant: Grant) async throws(JSONRPCError) {
    if change.force { throw .unauthorized("a trigger-only key cannot force a stop") }
    let details = try await mapErrors { () async throws(SupervisorError) in
      try await registry.details(id, of: grant.jobs)
    }
    if details.record.job.rules.always { throw .unauthorized("a trigger-only key cannot stop a step with always") }
  }

  /// Adds the completed `always` steps that follow the jobs of a retry, whatever its filter.
  func addCleanUps(to selection: inout JobSelection, _ grant: Grant) async throws(SupervisorError) {
    let found = try await Array(selection.pipelines).concurrentMapUntilFailure(atOnce: 64) {
      [selection] (context) async throws(SupervisorError) -> [JobRecord] in
      let steps = selection.dependents(among: try await registry.runControl.cleanUps(of: context, in: .completed))
      // While another one is running, the jobs are refused.
      guard !steps.isEmpty, try await registry.runControl.cleanUps(of: context, in: .running).isEmpty else { return [] }
      return steps
    }
    for steps in found {
      selection.add(
        steps.filter { step in
          (try? grant.jobs.check(step.job)) != nil && (try? grant.require(callerID: step.job.callerID)) != nil
        })
    }
  }
}

import JSONRPC
import Supervisor
import SupervisorAPI

/// The `data` of a message about a job's end.
package enum JobEndData {
  /// Adds to an event where the job ran and, if it failed, the end of its error and a link. What the store no longer has
  /// is left out.
  package static func of(_ logged: LoggedEvent, in store: any JobStore, for hook: Webhook) async -> JSON {
    var data = JSON.event(logged).objectValue ?? JSONObject()
    let event = logged.event
    let history: [JobEvent] = (try? await store.history(logged.job)) ?? []
    var attempt = history.attempts.last(where: { $0.end == event })
    if event.kind != .completed, history.lastTransition == event,
      let record = try? await store.record(logged.job)
    {
      var lines = record.errorLines(10)
      if record.isNotRun { data["not_run"] = true }
      if let step = await failedStep(behind: record, at: event.node, in: store, for: hook) {
        data["failed_step"] = step.json
        if record.job.steps != nil {
          lines = ["step \(step.record.job.id):"] + step.record.errorLines(9)
          attempt = step.attempt
        }
      }
      if case .error? = record.result { data["error_lines"] = .array(lines.map(JSON.string)) }
    }
    if let attempt {
      if let worker = attempt.worker {
        data["worker"] = .string(worker.rawValue)
      } else {
        data["executed_on"] = .string(attempt.node.rawValue)
      }
    }
    if MessageText.isSkip(event) { data["skipped"] = true }
    if event.kind == .completed { return .object(data) }
    if let dashboard = await hook.dashboard() {
      data["url"] = .string(DashboardLink(dashboard).to("job", logged.job.rawValue))
    }
    return .object(data)
  }

  /// A webhook that is limited to some runners learns nothing about the jobs of others.
  private static func failedStep(behind job: JobRecord, at node: NodeName, in store: any JobStore, for hook: Webhook)
    async -> FailedStep?
  {
    await FailedStep.behind(job) { id -> JobDetails? in
      let scope = JobScope(runners: hook.filter.runners)
      guard let record = try? await store.record(id), let history = try? await store.history(id) else {
        return await hook.findJob(id, scope)
      }
      return scope.includes(record.job) ? JobDetails(record: record, history: history, node: node, waiting: nil) : nil
    }
  }
}

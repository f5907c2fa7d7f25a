import JSONRPC
import Supervisor
import SupervisorAPI

/// The `data` of a message about a job's end.
package enum JobEndData {
  /// Adds to an event where the job ran and, if it failed, the end of its error and a link. What the store no longer has
  /// is left out.
  package static func of(_ logged: LoggedEvent, in store: any JobStore, dashboard: String?) async -> JSON {
    var data = JSON.event(logged).objectValue ?? JSONObject()
    let event = logged.event
    let history: [JobEvent] = (try? await store.history(logged.job)) ?? []
    var attempt = history.attempts.last(where: { $0.end == event })
    if event.kind != .completed, history.last(where: { $0.kind.status != nil }) == event,
      let record = try? await store.record(logged.job)
    {
      var lines = errorLines(10, of: record)
      if event.cause == .dependency, let step = await failedStep(of: record, in: store) {
        lines = ["step \(step.record.job.id):"] + errorLines(9, of: step.record)
        attempt = step.history.attempts.last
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
    if event.kind == .completed { return .object(data) }
    if let dashboard { data["url"] = .string("\(dashboard)/#/job/\(percentEncoded(logged.job.rawValue))") }
    return .object(data)
  }

  private static func errorLines(_ count: Int, of record: JobRecord) -> [String] {
    guard case .error(let error)? = record.result else { return [] }
    return ErrorSummary.lastLines(count, of: error, maximumBytes: 200)
  }

  /// Returns the first step of a run that failed by itself. A webhook may be limited to the run's runner, so steps of
  /// other runners are left out.
  private static func failedStep(of run: JobRecord, in store: any JobStore) async
    -> (record: JobRecord, history: [JobEvent])?
  {
    for id in run.job.steps ?? [] {
      guard let history = try? await store.history(id), let end = history.last(where: { $0.kind.status != nil }),
        end.kind == .failed || end.kind == .timeout, end.cause != .dependency,
        let record = try? await store.record(id), record.job.runner == run.job.runner
      else { continue }
      return (record, history)
    }
    return nil
  }

  private static func percentEncoded(_ text: String) -> String {
    text.utf8.map { byte -> String in
      let character = Character(Unicode.Scalar(byte))
      if byte < 0x80, character.isLetter || character.isNumber || "-_.".contains(character) { return String(character) }
      return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
    }.joined()
  }
}

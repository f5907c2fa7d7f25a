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
    if let attempt = history.attempts.last(where: { $0.end == event }) {
      if let worker = attempt.worker {
        data["worker"] = .string(worker.rawValue)
      } else {
        data["executed_on"] = .string(attempt.node.rawValue)
      }
    }
    if event.kind == .completed { return .object(data) }
    if history.last(where: { $0.kind.status != nil }) == event, let record = try? await store.record(logged.job),
      case .error(let error)? = record.result
    {
      data["error_lines"] = .array(ErrorSummary.lastLines(10, of: error, maximumBytes: 200).map(JSON.string))
    }
    if let dashboard { data["url"] = .string("\(dashboard)/#/job/\(percentEncoded(logged.job.rawValue))") }
    return .object(data)
  }

  private static func percentEncoded(_ text: String) -> String {
    text.utf8.map { byte -> String in
      let character = Character(Unicode.Scalar(byte))
      if byte < 0x80, character.isLetter || character.isNumber || "-_.".contains(character) { return String(character) }
      return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
    }.joined()
  }
}

import JSONRPC
import Terminal

/// A command with the `--id` of work that has ended starts nothing, but looks like a fresh run.
enum EarlierRun {
  /// Call it before the submission.
  static func note(ofJob id: String, on node: NodeConnection) async -> String? {
    await node.lookUp("job.status", ["job_id": .string(id)]).flatMap { note(ofJob: id, status: $0) }
  }

  /// - Parameter status: the result of `job.status`.
  static func note(ofJob id: String, status: JSON) -> String? {
    guard let end = status["completed_at"]?.stringValue else { return nil }
    let event = status["started_at"]?.stringValue.map { "ran at \($0)" } ?? "ended at \(end)"
    return "note: job \(id.printable()) already \(event); `job retry \(shellWord(id).printable())` runs it again\n"
  }

  /// Call it before the submission. A context that the user chose may hold other jobs, so it gets no note.
  static func note(of group: JobGroup) async -> String? {
    let id = group.run.prefix
    guard group.run.context == id,
      let counts = await group.node.lookUp("jobs.count", ["context_id": .string(id)])?["counts"],
      ["completed", "failed", "timeout"].reduce(0, { $0 + (counts[$1]?.intValue ?? 0) }) == Int64(group.members.count)
    else { return nil }
    return "note: the jobs of \(id.printable()) already ran; `job retry \(shellWord(id).printable())` repeats those "
      + "that failed, and a new --id all of them\n"
  }
}

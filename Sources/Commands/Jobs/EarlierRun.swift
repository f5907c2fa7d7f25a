import JSONRPC
import Terminal

/// A command with the `--id` of work that has ended starts nothing, but looks like a fresh run.
struct EarlierRun {
  static let none = EarlierRun(mayExist: false)

  /// Whether the job may be an earlier command's, which Ctrl-C must not stop. Only the node's denial rules that out.
  let mayExist: Bool
  /// Set if the job has ended.
  private(set) var note: String?

  private init(mayExist: Bool) { self.mayExist = mayExist }

  /// Call it before the submission, which is what reports an outage.
  init(ofJob id: String, on node: NodeConnection) async {
    let status: JSON
    do throws(CommandFailure) {
      status = try await node.silent.call("job.status", ["job_id": .string(id)], timeout: .seconds(2))
    } catch {
      mayExist = error.code != ErrorCode.notFound
      return
    }
    mayExist = true
    guard let end = status["completed_at"]?.stringValue else { return }
    let event = status["started_at"]?.stringValue.map { "ran at \($0)" } ?? "ended at \(end)"
    note = "note: job \(id.printable()) already \(event); `job retry \(shellWord(id).printable())` runs it again\n"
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

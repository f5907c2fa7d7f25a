import JSONRPC
import JobModel

/// What the caller of `template.run` decides about a run's start.
package struct RunOptions: Sendable {
  package static let fields = ["priority", "run_at", "after", "scheduled_at"]

  private var priority: Int?
  private var runAt: Timestamp?
  private(set) var after: [JobID] = []
  private(set) var scheduledTime: ScheduledTime?

  package init(scheduledTime: ScheduledTime? = nil) { self.scheduledTime = scheduledTime }

  package init(_ params: Params) throws(JSONRPCError) {
    let options = try params.jobOptions()
    if params.optional("priority") != nil { priority = options.priority }
    (runAt, after) = (options.runAt, options.after)
    scheduledTime = try params.scheduledTime("scheduled_at")
  }

  /// Gives the priority to all jobs, and the conditions to those that wait for no other step.
  func apply(to members: inout [JobGraph.Member], of run: JobID) throws(JSONRPCError) {
    if let priority { for index in members.indices { members[index].template["priority"] = .int(Int64(priority)) } }
    if runAt == nil, after.isEmpty { return }
    let own = Set(members.map { JobID(trusted: $0.id) } + [run])
    if let id = after.first(where: own.contains) {
      throw .invalidField("params.after", "names \"\(id)\", which is part of this run")
    }
    let first = members.indices.filter { !members[$0].template.keys.contains { $0 == "after" || $0 == "input_from" } }
    guard first.count * after.count <= PipelineLinks.maximumLinks else {
      throw .invalidField(
        "params.after",
        "is too long: \(first.count) jobs would each wait for \(after.count), but the limit is \(PipelineLinks.maximumLinks) in all"
      )
    }
    let ids = JSON(strings: after.map(\.rawValue))
    for index in first {
      if let runAt { members[index].template["run_at"] = JSON.time(runAt) }
      if !after.isEmpty { members[index].template["after"] = ids }
    }
  }
}

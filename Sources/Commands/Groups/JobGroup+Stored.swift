import JSONRPC
import Supervisor
import Terminal

extension JobGroup {
  /// Finds the array or the pipeline file's run that `id` names, after it has failed as a job's id.
  /// - Throws: `failure` if there is none.
  static func stored(_ id: String, after failure: CommandFailure, _ check: ArrayCheck) async throws(CommandFailure)
    -> JobGroup
  {
    let node = check.node
    guard await node.isGroup([id], after: failure) else { throw failure }
    let (found, shortfall) = try await check.jobs(in: id, fields: ["env_vars", "executor", "after"])
    try found.requireAll(of: id)
    var byPosition: [GraphPosition: JSON] = [:]
    for job in found.jobs { if let position = GraphPosition(of: job, in: id) { byPosition[position] = job } }
    let jobs = byPosition.sorted { $0.key < $1.key }
    guard let first = jobs.first else { throw failure }
    let order = DependencyOrder(jobs.map { (id: $0.value[cell: "id"], dependencies: $0.value["after"]?.strings ?? []) })
    let run = JobGraph.Run(prefix: id, context: nil)
    let members = (order.sorted + order.blocked).map { index -> JobGraph.Member in
      var fields = jobs[index].value.objectValue ?? [:]
      // A list does not tell, so any step may have it.
      fields["allow_failure"] = .bool(jobs[index].key.step != nil)
      return JobGraph.Member(expanded: fields, step: jobs[index].key.step, in: run)
    }
    return JobGroup(
      node: node, run: run, mayExist: true, source: first.key.step == nil ? .array : .file(id), members: members,
      shortfall: shortfall)
  }
}

import EventLoop
import JSONRPC
import Supervisor

/// Explains the failure of a job that may have expected the local files of a dependency which ran elsewhere.
enum OtherNodeHint {
  /// Each dependency costs a call.
  private static let maximumDependencies = 16

  /// - Parameter job: a result of `job.get`.
  static func text(for job: JSON, on node: NodeConnection) async -> String? {
    guard job["status"] == "failed", job["cause"] == "exit", job["input_from"] == nil,
      let site = JobShow.site(of: job)
    else { return nil }
    let ids = Array((job["after"]?.strings ?? []).prefix(maximumDependencies))
    let dependencies = await ids.concurrentMap { id -> JSON? in try? await node.silent.details(ofJob: id) }
    for case let dependency? in dependencies where dependency["executor"] != .string(ExecutorName.echo.rawValue) {
      guard let other = JobShow.site(of: dependency), other != site else { continue }
      let isStep = job["env_vars"]?["HERO_STEP"] != nil
      var remedy = "pass them with \(isStep ? "artifacts and input_from" : "--artifact and --input-from")"
      // Labels select nodes, but no workers.
      if [job, dependency].allSatisfy({ $0["attempts"]?.elements.last?["worker"] == nil }) {
        remedy +=
          isStep
          ? ", or run all steps on one node with a top-level `require: [node=\(other)]`"
          : ", or run both on one node with --require node=\(other)"
      }
      return "\(job[cell: "id"]) ran on \(site), but \(dependency[cell: "id"]) on \(other); "
        + "if it needs files from there, \(remedy)"
    }
    return nil
  }
}

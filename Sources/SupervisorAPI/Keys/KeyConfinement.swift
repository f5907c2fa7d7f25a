import Gossip
import JSONRPC
import Supervisor

// A job that can read a node's keys makes its submitter an admin. So nobody gets another key that can submit until
// every node with `jobs.confine: "auto"` confines its jobs.

extension SupervisorAPI {
  private static let confinementPatience = Duration.seconds(5)

  /// Throws unless all live members can confine, or are configured not to.
  /// - Returns: what changes for jobs; `nil` if nothing does.
  func checkConfinement() async throws(JSONRPCError) -> String? {
    let (reports, silent) = await registry.confinements(within: Self.confinementPatience)
    if let report = reports.first(where: { !$0.obstacles.isEmpty }) {
      throw Self.cannotConfine(
        report.node, report.obstacles.joined(separator: ". "), trusting: "set jobs.confine to false there")
    }
    try await refuseUnconfinedOlderMembers()
    // After the first such key, its record has told every member that could be reached since.
    if !silent.isEmpty, !authenticator.created.hasEverHadSubmitters { throw Self.unconfirmed(by: silent) }
    let starting = reports.filter(\.isPending)
    if starting.isEmpty { return nil }
    let directories = Set(starting.flatMap(\.unwritableDirectories)).sorted().joined(separator: ", ")
    return
      "new jobs and services on \(AttentionItem.some(of: starting.map(\.node))) are now confined, so that this key "
      + "cannot read the nodes' keys. They cannot use sudo"
      + (directories.isEmpty ? "" : ", or create and remove files directly in \(directories)")
      + ". To exempt an executor, give it \"confine\": false"
  }

  /// Returns once all live members confine.
  func startConfinement() async throws(JSONRPCError) {
    let silent = await registry.confinements(starting: true, within: Self.confinementPatience).unreachable
    if !silent.isEmpty { throw Self.unconfirmed(by: silent) }
  }

  private func refuseUnconfinedOlderMembers() async throws(JSONRPCError) {
    let (ownership, own) = (registry.view.ownership, registry.context.executors)
    let older = ownership.present.filter { !ownership.supports(.newDefaults, $0) }
    // The previous release cannot say that it is unconfined on purpose, so this node's setting stands for it.
    guard !older.isEmpty, own.automatic != nil || !own.names(isolatedAs: .ofConfinement).isEmpty else { return }
    for member in await registry.survey.isolations()
    where older.contains(member.node) && !member.confinesJobs && !member.exposing.isEmpty {
      throw Self.cannotConfine(
        member.node, "it runs the previous release; upgrade it, or set jobs.confine to true there",
        trusting: "set jobs.confine to false on \(registry.context.settings.node)")
    }
  }

  private static func cannotConfine(_ node: NodeName, _ obstacle: String, trusting: String) -> JSONRPCError {
    .wrongState(
      "A key of scope user could become an admin, because \(node) cannot confine its jobs: \(obstacle). "
        + "If you trust the key like an admin's, \(trusting)", data: ["node": .string(node.rawValue)])
  }

  private static func unconfirmed(by nodes: [NodeName]) -> JSONRPCError {
    .unavailable(
      "\(AttentionItem.some(of: nodes)) must confine jobs before this key exists, but did not respond",
      retryAfterMilliseconds: 1000)
  }

  /// Names the processes that have run since before their node began to confine.
  func notesOnUnconfinedProcesses() async -> [AttentionItem] {
    guard authenticator.created.hasEverHadSubmitters else { return [] }
    return await registry.confinements().reports.filter { !$0.olderProcesses.isEmpty }.map { report in
      // Services first, since they never end by themselves.
      let names = report.olderProcesses.reversed().prefix(20).sorted()
      let others = report.olderProcesses.count - names.count
      return AttentionItem(
        kind: "unconfined_processes", subject: report.node.rawValue,
        text: "Processes on \(report.node) are older than its confinement",
        detail: "These can read the node's keys: \(names.joined(separator: ", "))"
          + "\(others > 0 ? " and \(others) more" : ""). `service restart` confines a service.",
        see: .node(report.node.rawValue))
    }
  }
}

import Gossip
import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// Returns new jobs as they may be stored: without their defaults while a member would ignore those.
  /// - Throws: if a member would ignore a job's conditions.
  func adoptingDefaults(_ jobs: [Job], isDryRun: Bool = false) async throws(JSONRPCError) -> [Job] {
    guard !isDryRun, jobs.contains(where: { $0.hasDefaults || $0.usesBranches }) else { return jobs }
    let adopts = try await mapErrors { () async throws(SupervisorError) in
      if jobs.contains(where: \.usesBranches) { try await RecordWriter(records).require(.branches, of: registry) }
      return try await RecordWriter(records).adopts(.newDefaults, of: registry)
    }
    return adopts ? jobs : jobs.map(\.withoutDefaults)
  }
}

import Gossip
import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// Returns new jobs as they may be stored: without their defaults while a member would ignore those.
  func adoptingDefaults(_ jobs: [Job], isDryRun: Bool = false) async throws(JSONRPCError) -> [Job] {
    guard !isDryRun, jobs.contains(where: \.hasDefaults) else { return jobs }
    let adopts = try await mapErrors { () async throws(SupervisorError) in
      try await RecordWriter(records).adopts(.newDefaults, of: registry)
    }
    return adopts ? jobs : jobs.map(\.withoutDefaults)
  }
}

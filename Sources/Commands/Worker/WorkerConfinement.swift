import JSONRPC
import Supervisor
import SupervisorClient

extension AutomaticConfinement {
  /// Confines a worker's jobs if its key would give them more than the right to execute jobs.
  /// - Throws: only a transient error, since `work.fetch` reports a key that is refused.
  func start(ifNeededFor client: SupervisorClient) async throws(ClientError) {
    var scopes: JSON?
    do throws(ClientError) { scopes = try await client.call("key.current", .object([:]))["scopes"] } catch {
      if error.isTransient { throw error }
    }
    if scopes != ["worker"] { start() }
  }
}

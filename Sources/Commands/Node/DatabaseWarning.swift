import NodeSettings
import PostgresJobStore

extension NodeConfiguration {
  /// Kept apart from the loader's warnings, because `config check --strict` must keep accepting such a file.
  var databaseWarning: String? {
    guard case .postgres(let postgres) = store, let found = SetupCheck.ignoredAuthorities(in: postgres.url.reveal())
    else { return nil }
    return "store.postgres.url: \(found.description), and may connect without TLS; set sslmode=verify-full"
  }
}

import EventLoop
import JobStoreSupport
import Logging
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor
import Terminal

/// The configured store, opened for an export or import. It runs no jobs and applies no retention.
package enum MovableStore: Sendable {
  case sqlite(SQLiteJobStore)
  case postgres(PostgresJobStore)

  /// Opens the store for reading; nodes may keep using it.
  package static func openForExport(
    _ configuration: NodeConfiguration, loop: EventLoop, logger: Logger
  ) async throws(CommandFailure) -> MovableStore {
    switch configuration.store {
    case .sqlite(let path):
      do { return .sqlite(try await SQLiteJobStore.openReadOnly(path: path, loop: loop, logger: logger)) } catch {
        throw CommandFailure(
          message: "cannot open the store \(path): \(error)",
          hints: ["use the same --config and --data-dir as the node"], status: .failed)
      }
    case .postgres(let postgres):
      return .postgres(try await open(postgres, purpose: "export", isForImport: false, loop: loop, logger: logger))
    }
  }

  /// Opens the store for writing. SQLite needs exclusive access; nodes may keep using PostgreSQL.
  package static func openForImport(
    _ configuration: NodeConfiguration, loop: EventLoop, logger: Logger
  ) async throws(CommandFailure) -> MovableStore {
    switch configuration.store {
    case .sqlite(let path):
      do throws(FileBytes.Failure) { try DataDirectory.prepare(configuration.dataDirectory) } catch {
        throw CommandFailure(message: "cannot use the data directory \(error.path): \(error.reason)", status: .usage)
      }
      var options = SQLiteJobStore.Options()
      options.retention = .keepingAll
      do {
        return .sqlite(try await SQLiteJobStore.open(path: path, loop: loop, options: options, logger: logger))
      } catch SQLiteJobStoreError.inUse(let holder) {
        throw CommandFailure(
          message: "the store \(path) is in use by a node (\(holder))",
          hints: ["stop the node, import, and start it again"], status: .failed)
      } catch {
        throw CommandFailure(message: "cannot open the store \(path): \(error)", status: .failed)
      }
    case .postgres(let postgres):
      let store = try await open(postgres, purpose: "import", isForImport: true, loop: loop, logger: logger)
      do throws(JobStoreError) { try await store.begin() } catch {
        await store.close()
        throw CommandFailure(message: "cannot write to the store", error)
      }
      return .postgres(store)
    }
  }

  /// Opens a session under a random identity, so that it cannot be mistaken for a node that owns runners.
  private static func open(
    _ postgres: PostgresConfiguration, purpose: String, isForImport: Bool, loop: EventLoop, logger: Logger
  ) async throws(CommandFailure) -> PostgresJobStore {
    let identity = "\(purpose)-\(String(UInt64.random(in: .min ... .max), radix: 16))"
    var options = PostgresJobStore.Options(
      url: postgres.url.reveal(), node: NodeName(trusted: identity), instance: identity)
    // The minimum: neither an export nor an import reads concurrently.
    options.connections = 3
    options.freshURL = postgres.freshURL
    options.retention = .keepingAll
    options.isReadOnly = !isForImport
    // A schema that excludes this program's writes may hold data that its export would leave out.
    options.requiresWritableSchema = true
    do { return try await PostgresJobStore.open(options, loop: loop, logger: logger) } catch {
      throw CommandFailure(
        message: "cannot open the store: \(error)",
        hints: [(error as? PostgresJobStoreError)?.remedy ?? "check store.postgres.url and the database log"],
        status: .failed)
    }
  }

  /// The underlying store, of either kind.
  var jobs: any WholeJobStore {
    switch self {
    case .sqlite(let store): store
    case .postgres(let store): store
    }
  }

  /// The identity written to an export's header, and checked when the export resumes.
  package var identity: StoreIdentity {
    switch self {
    case .sqlite(let store): StoreIdentity(kind: .sqlite, instance: store.instance)
    case .postgres: StoreIdentity(kind: .postgres)
    }
  }

  /// All runners, whoever owns them, in the order of their registration.
  func runners() async throws(JobStoreError) -> [RegisteredRunner] {
    switch self {
    case .sqlite(let store): try await store.registeredRunners()
    case .postgres(let store): try await store.ownedRunners().map(\.runner)
    }
  }

  /// Notifies the live owners of these runners that their backlogs have new jobs. Does nothing for SQLite.
  func notifyOwners(of runners: Set<RunnerName>) async {
    if case .postgres(let store) = self { await store.notifyOwners(of: runners) }
  }

  /// Flushes pending writes and releases the file or the database connections.
  package func close() async {
    switch self {
    case .sqlite(let store): await store.close()
    case .postgres(let store): await store.close()
    }
  }
}

extension CommandFailure {
  /// Wraps a store error, appending its reason to `message`.
  package init(message: String, hints: [String] = [], _ error: JobStoreError) {
    let reason =
      switch error {
      case .unavailable(let reason, _): reason
      default: "\(error)"
      }
    self.init(message: "\(message): \(reason)", hints: hints, status: .failed)
  }
}

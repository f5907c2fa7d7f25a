import EventLoop
import Foundation
import JobModel
import Logging
import PostgresServer
import Synchronization

@testable import PostgresJobStore

// A database, an event loop and the stores of one test; at its end nothing of them is left.

final class StoreFixture: Sendable {
  let url: String
  let loop: EventLoop
  private let stores = OpenStores()

  private init(_ url: String?) throws {
    self.url = try url ?? PostgresServer.shared.get().makeDatabase()
    loop = try EventLoop()
    loop.start()
  }

  /// - Parameter url: of a database; a new one of the shared server when there is none.
  static func with<Value>(url: String? = nil, _ body: (StoreFixture) async throws -> Value) async throws -> Value {
    let fixture = try StoreFixture(url)
    let result: Result<Value, any Error>
    do { result = .success(try await body(fixture)) } catch { result = .failure(error) }
    await fixture.stores.closeAll()
    await fixture.loop.stop()
    return try result.get()
  }

  func options(node: String = "n1", instance: String? = nil) -> PostgresJobStore.Options {
    var options = PostgresJobStore.Options(
      url: url, node: NodeName(trusted: node), instance: instance ?? "instance of \(node)")
    // The tests make up their instants, so that age says nothing.
    options.retention.days = 0
    return options
  }

  /// A store with a lease.
  func open(_ options: PostgresJobStore.Options? = nil) async throws -> PostgresJobStore {
    let store = try await openWithoutLease(options)
    try await store.begin()
    return store
  }

  /// A store that renews only when the test says so: a periodic renewal would revive a lease that the test has ended.
  func openWithLongLease(node: String, instance: String? = nil) async throws -> PostgresJobStore {
    var options = self.options(node: node, instance: instance)
    options.lease = .seconds(3600)
    return try await open(options)
  }

  /// Runs `body` on the actor of a new store, where its parts can be called.
  static func onStore(_ body: @escaping @Sendable (isolated PostgresJobStore) async throws -> Void) async throws {
    try await with { fixture in
      let store = try await fixture.open()
      try await Task(executorPreference: fixture.loop) { try await body(store) }.value
    }
  }

  func openWithoutLease(_ options: PostgresJobStore.Options? = nil) async throws -> PostgresJobStore {
    let store = try await PostgresJobStore.open(
      options ?? self.options(), loop: loop, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    await stores.add(store)
    return store
  }

  func close(_ store: PostgresJobStore) async { await stores.close(store) }

  /// Like `eventually`, for a task on the loop that races a timeout of the store. It needs no thread of the shared
  /// pool, which other tests block for seconds.
  func eventuallyOnLoop(_ condition: () async -> Bool) async -> Bool {
    let deadline = ContinuousClock.now + .seconds(120)
    while await !condition() {
      if ContinuousClock.now > deadline { return false }
      try? await loop.sleep(for: .milliseconds(2))
    }
    return true
  }
}

// The parts of a store can be reached only on its actor.
extension PostgresJobStore {
  /// How many calls wait for the end of a job.
  var waits: Int { ends.count }
  var needsRecheck: Bool { ends.needsRecheck }
  var writerConnector: Connector { pool.writer }
  var controlConnector: Connector { pool.control }
  var readers: [Connector] { pool.readers }
  var writer: WriterIdentity { pool.writerIdentity }
  var schema: Schema.State { pool.schema }
  var isClosed: Bool { pool.isClosed }
  var steps: (inFlight: [PendingStep], waiting: [PendingStep]) { (committer.steps.inFlight, committer.steps.waiting) }
  var floors: BacklogFloors { backlogs.floors }

  @discardableResult
  func renew() async -> Bool { await lease.renew() }
  func sweep() async { await retention.sweep() }
  func read(_ statements: [Statement]) async throws -> [QueryResult] { try await pool.read(statements) }
}

private actor OpenStores {
  private var stores: [PostgresJobStore] = []
  func add(_ store: PostgresJobStore) { stores.append(store) }

  func close(_ store: PostgresJobStore) async {
    guard let index = stores.firstIndex(where: { $0 === store }) else { return }
    stores.remove(at: index)
    await store.close()
  }

  func closeAll() async { while let store = stores.first { await close(store) } }
}

/// Runs `body` with a store that reaches its database through a proxy.
func withProxy(
  lease: Duration = .seconds(600), pollInterval: Duration = .seconds(5),
  _ body: (StoreFixture, PostgresJobStore, CuttingProxy) async throws -> Void
) async throws {
  let server = try PostgresServer.shared.get()
  let url = try server.makeDatabase()
  try await StoreFixture.with(url: url) { fixture in
    let proxy = try await CuttingProxy.open(to: server.port, on: fixture.loop)
    var options = fixture.options()
    options.url = url.replacing(":\(server.port)/", with: ":\(await proxy.port())/")
    options.lease = lease
    options.pollInterval = pollInterval
    let store = try await fixture.open(options)
    do { try await body(fixture, store, proxy) } catch {
      await fixture.close(store)
      await proxy.close()
      throw error
    }
    await fixture.close(store)
    await proxy.close()
  }
}

/// The events that a store has reported.
final class Events: Sendable {
  private let events = Mutex<[SharedStoreEvent]>([])
  func add(_ event: SharedStoreEvent) { events.withLock { $0.append(event) } }
  func contains(_ isIt: (SharedStoreEvent) -> Bool) -> Bool { events.withLock { $0.contains(where: isIt) } }
}

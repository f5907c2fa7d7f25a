import Cluster
import EventLoop
import Logging
import NodeSettings
import SQLiteJobStore
import Supervisor
import Terminal

/// Serves `store.export` on a running node: the files that it assembles, and the snapshots that it contributes.
package actor ExportService {
  /// How long an export waits for its client. A snapshot keeps the database from reusing space.
  static let idleLimit = Duration.seconds(120)
  private static let maximumSnapshots = 8

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let configuration: NodeConfiguration
  private let registry: RunnerRegistry
  /// The node's own store; `nil` with PostgreSQL, where one snapshot has everything.
  private let embedded: SQLiteJobStore?
  private let logger: Logger
  private var streams: [UInt64: ExportStream] = [:]
  private var snapshots: [UInt64: StoreSnapshot] = [:]
  private var suspensions: [UInt64: WriteSuspension] = [:]
  private var expiries: [UInt64: Task<Void, Never>] = [:]
  /// The ids with a call in progress. A client that retries can overtake its own call.
  private var busy: Set<UInt64> = []
  private let callEnded: Waiters
  private var isStopping = false

  package init(
    _ configuration: NodeConfiguration, _ registry: RunnerRegistry, embedded: SQLiteJobStore?, on loop: EventLoop,
    logger: Logger
  ) {
    self.configuration = configuration
    self.registry = registry
    self.embedded = embedded
    self.loop = loop
    self.logger = logger
    callEnded = Waiters(on: loop)
  }

  /// Begins to answer the registry's export calls.
  package func start() async {
    await registry.exports.provideExports { [weak self] call async throws(SupervisorError) in
      guard let self else { throw .stopping }
      return try await self.handle(call)
    }
  }

  /// Releases all snapshots, so that exports in progress fail.
  package func stop() async {
    isStopping = true
    await callEnded.wait(while: { !busy.isEmpty })
    let pending = expiries
    for task in pending.values { task.cancel() }
    for (id, task) in pending {
      await task.value
      await close(id)
    }
  }

  private func handle(_ call: ExportCall) async throws(SupervisorError) -> any WireValue {
    let id = call.export
    await callEnded.wait(while: { busy.contains(id) })
    guard !isStopping else { throw .nodeNotReached(configuration.nodeName, "it is stopping") }
    busy.insert(id)
    expiries.removeValue(forKey: id)?.cancel()
    defer {
      scheduleExpiry(of: id)
      busy.remove(id)
      callEnded.resumeAll()
    }
    do throws(SupervisorError) { return try await perform(call) } catch {
      await close(id)
      // A client would retry a transient error, and then learn only that the export is gone.
      if call.step == .read, error.isTransient { throw .nodeUnavailable(nil, "\(error)") }
      throw error
    }
  }

  private func scheduleExpiry(of id: UInt64) {
    guard streams[id] != nil || snapshots[id] != nil else { return }
    // A snapshot outlasts the stream that reads it, and expires only if that stream's node is lost.
    let limit = streams[id] == nil ? Self.idleLimit * 2 : Self.idleLimit
    expiries[id] = Task(executorPreference: loop) { [self] in
      guard (try? await loop.sleep(for: limit)) != nil else { return }
      await expire(id)
    }
  }

  private func expire(_ id: UInt64) async {
    guard !Task.isCancelled else { return }
    // Otherwise `handle` would cancel this task, and with it the calls to the peers.
    expiries[id] = nil
    _ = try? await handle(ExportCall(.close, of: id))
  }

  private func perform(_ call: ExportCall) async throws(SupervisorError) -> any WireValue {
    let id = call.export
    switch call.step {
    case .read:
      let range: WirePair<Int, Int> = try call.value()
      if range.first == 0 {
        streams[id] = ExportStream(ClusterSnapshot(registry, kind: embedded == nil ? .postgres : .sqlite, on: loop))
      }
      return try await existing(streams[id]).read(from: range.first, maximumBytes: range.second)
    case .open: try await open(id)
    case .suspend:
      let snapshot = try existing(snapshots[id])
      let milliseconds: Int = try call.value()
      suspensions[id] = try await mappingStoreErrors(await embedded?.suspendWrites(atMost: .milliseconds(milliseconds)))
      try await mappingStoreErrors(await snapshot.pin())
    case .resume: return suspensions.removeValue(forKey: id)?.end() ?? (embedded == nil)
    case .describe:
      let snapshot = try existing(snapshots[id])
      try await mappingStoreErrors(await snapshot.load())
      return SnapshotOutline(
        members: try await registry.exports.exportingNodes(), records: snapshot.records, runners: snapshot.runners,
        moved: snapshot.moved)
    case .settle:
      let transfers: WirePair<[NodeName], [TransferID]> = try call.value()
      try existing(snapshots[id]).settle(among: transfers.first, moved: Set(transfers.second))
    case .jobs:
      let page: WirePair<ExportPosition, Int> = try call.value()
      return try await existing(snapshots[id]).jobs(from: page.first, maximumBytes: page.second)
    case .files: return try await existing(snapshots[id]).nextFiles().map { [$0] } ?? [ExportedFiles]()
    case .output:
      let page: WirePair<JobID, PiecePlace> = try call.value()
      return try await existing(snapshots[id]).output(of: page.first, from: page.second)
    case .webhooks: return try await existing(snapshots[id]).nextWebhooks()
    case .keep: _ = try existing(snapshots[id])
    case .close: await close(id)
    }
    return true
  }

  private func existing<Value>(_ value: Value?) throws(SupervisorError) -> Value {
    guard let value else { throw failure("the export has failed or expired there, or the node restarted") }
    return value
  }

  private func failure(_ reason: String) -> SupervisorError {
    .nodeUnavailable(nil, "node \(configuration.nodeName) cannot export: \(reason)")
  }

  private func open(_ id: UInt64) async throws(SupervisorError) {
    guard snapshots.count < Self.maximumSnapshots else {
      throw failure("\(snapshots.count) exports are in progress; an abandoned one expires after two minutes")
    }
    do {
      let files = try await loop.blocking { [configuration] in try NodeFiles(configuration) }
      let store = try await MovableStore.openForExport(configuration, loop: loop, logger: logger)
      snapshots[id] = StoreSnapshot(store, files, webhooks: configuration.webhooks)
    } catch {
      throw failure((error as? CommandFailure)?.message ?? "\(error)")
    }
  }

  private func close(_ id: UInt64) async {
    suspensions.removeValue(forKey: id)?.end()
    await streams.removeValue(forKey: id)?.close()
    await snapshots.removeValue(forKey: id)?.store.close()
  }
}

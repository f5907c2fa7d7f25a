import PostgresJobStore
import SQLiteJobStore
import Supervisor

/// Stores undelivered webhook messages: in SQLite's outbox, or in PostgreSQL as logs that any node may deliver.
struct WebhookImport {
  private let store: MovableStore
  private let exportedAt: Timestamp
  private var batch: [PendingWebhook] = []
  /// For each log and webhook, the position of its first message.
  private var starts: [NodeName: [String: Int64]] = [:]
  private(set) var count = 0

  init(into store: MovableStore, exportedAt: Timestamp) {
    self.store = store
    self.exportedAt = exportedAt
  }

  mutating func add(_ message: PendingWebhook) async throws(JobStoreError) {
    batch.append(message)
    if batch.count == 1000 { try await writeBatch() }
  }

  /// Writes the rest. The checkpoints come last, because a running node would deliver past a log's missing part.
  mutating func finish() async throws(JobStoreError) {
    if !batch.isEmpty { try await writeBatch() }
    guard case .postgres(let store) = store, !starts.isEmpty else { return }
    try await store.importWebhookCheckpoints(
      starts.flatMap { log, starts in starts.map { WebhookCheckpoint(webhook: $0, node: log, position: $1 - 1) } })
  }

  private mutating func writeBatch() async throws(JobStoreError) {
    switch store {
    case .sqlite(let store): try await store.addToOutbox(batch)
    case .postgres(let store):
      for (node, messages) in Dictionary(grouping: batch, by: \.node) {
        let log = RestoredLog.name(of: node, exportedAt: exportedAt)
        try await store.importEvents(messages.map(\.event), into: log)
        starts[log, default: [:]].merge(messages.map { ($0.webhook, $0.event.position) }, uniquingKeysWith: min)
      }
    }
    count += batch.count
    batch = []
  }
}

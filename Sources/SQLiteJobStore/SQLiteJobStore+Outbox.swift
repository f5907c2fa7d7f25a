import JobModel
import JobStoreSupport

extension SQLiteJobStore: WebhookOutbox {
  package func addToOutbox(_ messages: [PendingWebhook]) async throws(JobStoreError) {
    let sql = """
      INSERT INTO webhook_outbox (webhook, node, position, at, job, runner, caller_id, events, trace)
      VALUES (?, ?, ?, ?, ?, ?, \(JobRow.text), ?, ?) ON CONFLICT DO NOTHING
      """
    try await writeUncached { database in
      for message in messages {
        let logged = message.event
        try database.run(
          sql,
          [
            .text(message.webhook), .text(message.node.rawValue), .integer(logged.position),
            .integer(logged.event.at.milliseconds), .text(logged.job.rawValue), .text(logged.runner.rawValue),
            .bytes(logged.callerID), .text([logged.event].text()), .text(logged.trace?.text),
          ])
      }
    }
  }

  package func outbox(of webhook: String?, after key: Int64, limit: Int) async throws(JobStoreError)
    -> [(key: Int64, message: PendingWebhook)]
  {
    let sql = """
      SELECT position, job, runner, caller_id, events, trace, seq, webhook, node FROM webhook_outbox
      WHERE seq > ? AND webhook = coalesce(?, webhook) ORDER BY seq LIMIT ?
      """
    return try await connections.reading { database in
      var entries: [(key: Int64, message: PendingWebhook)] = []
      try database.run(sql, [.integer(key), .text(webhook), .integer(Int64(limit))]) { row in
        for event in LoggedEvent.list(row) {
          let message = PendingWebhook(webhook: row.text(7)!, node: NodeName(trusted: row.text(8)!), event: event)
          entries.append((row.int(6)!, message))
        }
      }
      return entries
    }
  }

  package func removeFromOutbox(_ keys: [Int64]) async throws(JobStoreError) {
    try await writeUncached { database in
      for key in keys { try database.run("DELETE FROM webhook_outbox WHERE seq = ?", [.integer(key)]) }
    }
  }

  /// Runs a transaction that changes nothing which the store keeps in memory.
  func writeUncached(for purpose: DiskReserve.Purpose = .jobs, _ body: @escaping @Sendable (Database) throws -> Void)
    async throws(JobStoreError)
  {
    guard !isClosed else { throw .closed }
    connections.beginUse()
    defer { connections.endUse() }
    do {
      try await connections.writing { database in try database.transaction(for: purpose) { try body(database) } }
    } catch {
      throw .unavailable(error.storeReason)
    }
  }
}

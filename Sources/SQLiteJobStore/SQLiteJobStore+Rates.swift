import JobModel
import JobStoreSupport

extension SQLiteJobStore: RatedStartStore {
  package func keep(_ starts: [RatedStart], refunding refunded: [RatedStart.ID]) async throws(JobStoreError) {
    try await submit([.rates(RateChange(starts: starts, refunded: refunded, now: time.now))])
  }

  package func ratedStarts(of queues: [QueueName], after last: RatedStart.ID?) async throws(JobStoreError)
    -> [RatedStart]
  {
    let now = time.now.milliseconds
    return try await connections.reading { database in
      var starts: [RatedStart] = []
      for queue in queues.drop(while: { last != nil && $0 != last?.queue }) where starts.count < RatedStart.page {
        let after: Int64 = if let last, last.queue == queue { last.number } else { -1 }
        starts += try database.fetch(
          """
          SELECT number, name, is_key, started_at, expires_at FROM rated_starts
          WHERE queue = ? AND number > ? AND expires_at > ? ORDER BY number LIMIT ?
          """, [.text(queue.rawValue), .integer(after), .integer(now), .integer(Int64(RatedStart.page - starts.count))]
        ) { row in
          RatedStart(
            id: .init(queue: queue, number: row.int(0)!), subject: .init(row.text(1)!, isKey: row.int(2) == 1),
            time: Timestamp(milliseconds: row.int(3)!), expiry: Timestamp(milliseconds: row.int(4)!))
        }
      }
      return starts
    }
  }
}

/// A change of the table `rated_starts`.
struct RateChange: Sendable {
  let starts: [RatedStart]
  let refunded: [RatedStart.ID]
  let now: Timestamp

  func write(to database: Database) throws {
    for start in starts {
      try database.run(
        "INSERT OR IGNORE INTO rated_starts (queue, number, name, is_key, started_at, expires_at) VALUES (?, ?, ?, ?, ?, ?)",
        [
          .text(start.id.queue.rawValue), .integer(start.id.number), .text(start.subject.name),
          .integer(start.subject.isKey ? 1 : 0), .integer(start.time.milliseconds), .integer(start.expiry.milliseconds),
        ])
    }
    for id in refunded {
      try database.run(
        "DELETE FROM rated_starts WHERE queue = ? AND number = ?", [.text(id.queue.rawValue), .integer(id.number)])
    }
    // More rows than were added, but not so many that the commit is held up.
    try database.run(
      "DELETE FROM rated_starts WHERE rowid IN (SELECT rowid FROM rated_starts WHERE expires_at <= ? LIMIT ?)",
      [.integer(now.milliseconds), .integer(Int64(starts.count + 100))])
  }
}

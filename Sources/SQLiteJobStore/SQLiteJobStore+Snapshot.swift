import EventLoop
import Glibc
import JobModel
import Synchronization

// An export reads one snapshot. For a cluster, all nodes suspend their writes while each takes its own, so that the
// snapshots show the same instant (docs/internals/export.md).

extension SQLiteJobStore {
  /// Makes all later reads of a read-only store see the present state. The WAL cannot shrink until it is closed.
  package func pinSnapshot() async throws(JobStoreError) {
    do { try await loop.blocking { [pool = connections.pool] in try pool.pinSnapshot() } } catch {
      throw .unavailable(error.storeReason)
    }
  }

  /// Waits for the current transaction, and delays later ones until `WriteSuspension.end`, but at most for `limit`.
  package func suspendWrites(atMost limit: Duration) async throws(JobStoreError) -> WriteSuspension {
    guard !isClosed else { throw .closed }
    let suspension = WriteSuspension()
    connections.beginUse()
    await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
      connections.write { [connections] _ in
        let deadline = ContinuousClock.now + limit
        continuation.resume()
        while suspension.isActive.load(ordering: .acquiring), ContinuousClock.now < deadline { usleep(500) }
        suspension.end()
        connections.loop.execute { connections.endUse() }
      }
    }
    return suspension
  }

  /// The jobs that peers have offered and this node has not admitted yet, with the output of their earlier attempts.
  package func stagedJobs() async throws(JobStoreError) -> [TransferID: WholeJob] {
    let incoming = try await transfers().incoming
    return try await connections.reading { database in
      var jobs: [TransferID: WholeJob] = [:]
      for job in incoming {
        let pieces =
          try PieceRows(staged: job.transfer).needPages(in: database)
          ? [.placeholder(for: job.record)]
          : Self.pieces(in: "incoming_pieces WHERE transfer = ?", [.text(job.transfer.rawValue)], database)
        jobs[job.transfer] = WholeJob(record: job.record, history: job.history, pieces: pieces)
      }
      return jobs
    }
  }

  /// Reads this store's event log, whatever its node is called.
  package func ownLog(after position: Int64, limit: Int, matching filter: EventFilter) async throws(JobStoreError)
    -> LogPage
  {
    try await log(of: options.node, from: .after(position), limit: limit, matching: filter)
  }
}

/// A period in which a store commits nothing.
package final class WriteSuspension: Sendable {
  fileprivate let isActive = Atomic(true)

  /// Lets writes continue.
  /// - Returns: `false` if they already had, because the time was up.
  @discardableResult
  package func end() -> Bool { isActive.exchange(false, ordering: .acquiringAndReleasing) }
}

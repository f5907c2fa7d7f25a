import EventLoop
import Logging

// An attempt that has ended waits in memory until the store can take its output and its result.

extension Runner {
  /// Pauses before a store call about an ended attempt is repeated.
  /// - Returns: `false` if the call is to be given up: the node is shutting down, or the job was stopped or restarted.
  func pauseForStore(_ id: JobID) async -> Bool {
    guard !isGivingUp, running[id]?.mustFail == false else { return false }
    return (try? await loop.sleep(for: .milliseconds(250))) != nil && !isSuperseded(id)
  }

  /// Stores the rest of the output of an attempt that another one follows.
  func keepThroughOutage(_ pieces: [OutputPiece], of record: JobRecord) async {
    let id = record.job.id
    guard !isSuperseded(id) else { return }
    while true {
      while await store.outage() != nil {
        guard await pauseForStore(id) else { return }
      }
      do throws(JobStoreError) { return try await store.keep(pieces, of: id, attempt: record.attempt) } catch {
        if await store.outage() != nil { continue }
        return logger.warning("cannot store a job's output", metadata: ["job": "\(id)", "reason": "\(error)"])
      }
    }
  }

  /// Waits until the node has a lease again, and returns whether a peer has requeued or failed the job meanwhile.
  func isTakenOver(_ record: JobRecord) async -> Bool {
    let id = record.job.id
    repeat {
      if lifecycle.isSuspended { continue }
      do throws(JobStoreError) {
        let stored = try await store.record(id)
        if stored.status == .running, stored.attempt == record.attempt { return false }
      } catch .unavailable { continue } catch {
        // It was deleted.
      }
      logger.warning("another node has taken over a job", metadata: ["job": "\(id)"])
      return true
    } while await pauseForStore(id)
    return false
  }
}

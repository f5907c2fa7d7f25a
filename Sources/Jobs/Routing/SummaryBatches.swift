import Cluster
import EventLoop

/// Merges concurrent status lookups into one call for each peer, since a call costs many times as much as a lookup.
///
/// A batch is sent when the work that was ready on the loop has run, so it leaves in the same write as single calls
/// would. The peer reads each job after its lookup was requested; nothing is cached.
actor SummaryBatches {
  /// The most lookups in one call. It bounds the peer's work in one step, and how many wait for one slow read.
  private static let capacity = 64

  private struct Batch {
    let peer: NodeName
    var ids: [JobID] = []
    let answer: Promise<Result<[JobSummary?], SupervisorError>>
  }

  private nonisolated let tasks: BackgroundTasks
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let peers: Peers
  /// The batches that have not been sent yet, oldest first. Each has a task that will call `sendOldest`.
  private var unsent: [Batch] = []

  init(_ peers: Peers, tasks: BackgroundTasks, on loop: EventLoop) {
    self.tasks = tasks
    self.loop = loop
    self.peers = peers
  }

  /// Looks up a job at a peer, together with others.
  /// - Returns: `nil` if the caller has to make a call of its own: no other lookup could join this one, the batch did not
  ///   find the job or was not carried out, or the task was cancelled.
  /// - Throws: as `Peers.ask`, if the peer cannot be reached, does not answer or is overloaded.
  func summary(_ id: JobID, at peer: NodeName) async throws(SupervisorError) -> JobSummary? {
    let place = unsent.lastIndex { $0.peer == peer && $0.ids.count < Self.capacity } ?? unsent.count
    if place == unsent.count {
      guard loop.hasReadyWork else { return nil }
      unsent.append(Batch(peer: peer, answer: Promise(on: loop)))
      tasks.start { await self.sendOldest() }
    }
    let (answer, index) = (unsent[place].answer, unsent[place].ids.count)
    unsent[place].ids.append(id)
    guard let summaries = try await answer.valueUnlessCancelled()?.get(), index < summaries.count else { return nil }
    return summaries[index]
  }

  private func sendOldest() async {
    let batch = unsent.removeFirst()
    let answer = await Result.of { () async throws(SupervisorError) in
      try await peers.ask(batch.peer, "status lookup") { peer -> [JobSummary?] in
        do { return try await peer.call(Calls.summaries, batch.ids) } catch ClusterError.callFailed, ClusterError
          .cancelled
        {
          // The peer could not carry out the batch, or this node is shutting down. Single calls may still succeed.
          return []
        }
      }
    }
    batch.answer.resolve(answer)
  }
}

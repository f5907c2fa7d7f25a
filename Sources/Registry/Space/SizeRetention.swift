import Cluster
import EventLoop
import Gossip
import Logging

/// Applies `retention.max_bytes`. It is not part of a store, because a job's dependents may be in a peer's store.
struct SizeRetention: NodeComponent {
  let services: NodeServices
  let store: any FullJobStore
  let limit: Int?

  private static let jobsPerRound = 20_000
  private static let jobsPerTransaction = 200

  /// Runs until it is cancelled.
  func run() async {
    var pause = Duration.zero
    await services.loop.repeating("free space in the store", every: pause, first: .zero, logger: services.logger) {
      let start = ContinuousClock.now
      // This one stays after a failure.
      pause = .seconds(15)
      try await sweep()
      // A sweep reads the size of every job, so a large store is swept less often.
      pause = max(.seconds(1), min(.seconds(600), start.duration(to: .now) * 20))
    }
  }

  private func sweep() async throws {
    let space = await store.space()
    // Until the node has joined, it does not know its peers.
    guard services.lifecycle.phase == .open else { return }
    var count = 0
    if let limit, (space.bytes ?? .max) - space.reusableBytes > limit { count = try await shrink(to: limit) }
    if count > 0 {
      services.logger.info("deleted finished jobs under retention.max_bytes", metadata: ["jobs": "\(count)"])
    }
    if count > 0 || space.isFull { try await store.deleteUnusedFiles(olderThan: local.execution.settings.uploadTime) }
  }

  /// Returns the number of deleted jobs.
  private func shrink(to limit: Int) async throws -> Int {
    var (count, spared) = (0, Set<JobID>())
    while !Task.isCancelled {
      let data = try await store.liveData(listing: Self.jobsPerRound + spared.count)
      let candidates = data.oldest.filter { !spared.contains($0.id) }
      var excess = data.bytes - limit
      guard excess > 0, !candidates.isEmpty else { break }
      spared.formUnion(try await dependencies(among: candidates.map { $0.id }))
      var expired: [JobID] = []
      for job in candidates where excess > 0 && !spared.contains(job.id) {
        expired.append(job.id)
        excess -= job.bytes
      }
      let before = count
      for first in stride(from: 0, to: expired.count, by: Self.jobsPerTransaction) where !Task.isCancelled {
        count += try await store.expire(Array(expired[first...].prefix(Self.jobsPerTransaction)))
      }
      if excess <= 0 || count - before < expired.count { break }
    }
    return count
  }

  private func dependencies(among ids: [JobID]) async throws -> [JobID] {
    let elsewhere = services.abilities.embedded == nil ? [] : try await PeerNeeds(services).dependencies(among: ids)
    return try await elsewhere + store.dependencies(among: ids)
  }
}

extension LocalJobs {
  func neededJobs(among ids: [JobID]) async throws(SupervisorError) -> [JobID] {
    guard let store = services.abilities.full else { return [] }
    do throws(JobStoreError) { return try await store.dependencies(among: ids) } catch { throw .store(error) }
  }
}

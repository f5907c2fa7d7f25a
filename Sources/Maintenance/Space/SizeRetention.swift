import Cluster
import EventLoop
import Gossip
import Logging

/// Applies `retention.max_bytes`. It is not part of a store, because a job's dependents may be in a peer's store.
struct SizeRetention: NodeComponent {
  let core: NodeCore
  let store: any FullJobStore
  /// `nil` for the default, which depends on the disk.
  let configured: Int?

  private static let rangeSizes = 80...10_000
  private static let leastDefault = 100 << 20

  /// The limit of an embedded store without the setting. The rest of the disk is for workspaces, and for what jobs
  /// write between two sweeps. The store's own growth does not change it, since that takes as much free space as it adds.
  static func defaultLimit(fileBytes: Int, freeBytes: Int) -> Int { max(leastDefault, (fileBytes + freeBytes) / 4 * 3) }

  /// A database server does not report its free space, and so has no default.
  private func limit(for space: StoreSpace) -> Int? {
    if let configured { return configured }
    guard core.store.asEmbedded != nil, let bytes = space.bytes, let volume = core.disk.volume else { return nil }
    return Self.defaultLimit(fileBytes: bytes, freeBytes: volume.free)
  }

  /// Runs until it is cancelled.
  func run() async {
    var (pause, size) = (Duration.zero, Self.rangeSizes.upperBound)
    await core.loop.repeating(
      "free space in the store", every: pause, first: .zero, logger: core.logger, isRetention: true
    ) {
      do {
        // A sweep reads the size of every job, so a large store is swept less often.
        pause = max(.seconds(1), min(.seconds(600), try await sweep(jobsPerRange: size) * 20))
        size = min(size * 5, Self.rangeSizes.upperBound)
      } catch {
        // Jobs with very long logs can make a range too slow to read.
        (pause, size) = (.seconds(15), max(size / 5, Self.rangeSizes.lowerBound))
        throw error
      }
    }
  }

  /// Returns how long it took to measure the store.
  private func sweep(jobsPerRange: Int) async throws -> Duration {
    let space = await store.space()
    // Until the node has joined, it does not know its peers.
    guard core.lifecycle.phase == .open else { return .zero }
    var (count, time) = (0, Duration.zero)
    if let limit = limit(for: space), (space.bytes ?? .max) - space.reusableBytes > limit {
      let sweep = SizeSweep(store: store, jobsPerRange: jobsPerRange) { try await dependencies(among: $0) }
      let start = ContinuousClock.now
      let measured = try await sweep.measure()
      time = start.duration(to: .now)
      count = try await sweep.shrink(measured, to: limit)
      if count > 0 { report(count, limit: limit) }
    }
    if count > 0 || space.isFull { try await files.sweep() }
    return time
  }

  private func report(_ count: Int, limit: Int) {
    core.logger.info("deleted finished jobs under retention.max_bytes", metadata: ["jobs": "\(count)"])
    let reason =
      configured == nil
      ? "the store may use \(sizeText(limit)) of its disk; to keep more, free some space or set retention.max_bytes"
      : "the store may use \(sizeText(limit)); to keep more, raise retention.max_bytes"
    local.dataLosses.withLock { $0.add(count, of: .history, on: node, reason: reason) }
  }

  private func dependencies(among ids: [JobID]) async throws -> [JobID] {
    let elsewhere = core.store.asEmbedded == nil ? [] : try await PeerNeeds(core).dependencies(among: ids)
    return try await elsewhere + store.dependencies(among: ids)
  }
}

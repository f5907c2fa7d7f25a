import Distributed

// Counts of ended jobs come from the stores, so they survive restarts and changes of owner. With embedded stores a job
// stays on the node where it ended, so the owner's count is added to those of the other nodes.

extension RunnerRegistry {
  /// The timeout for peers' counts, so that an unresponsive node does not hold up a status request.
  private static var countingTime: Duration { .seconds(1) }

  /// Adds the jobs that ended on other nodes to the owners' counts.
  func withEndsElsewhere(_ statuses: [RunnerStatus]) async -> [RunnerStatus] {
    // A runner that never changed owner has no ended jobs elsewhere.
    let names = statuses.filter { $0.epoch > 1 || $0.state == .unavailable }.map(\.name)
    guard isClustered, !names.isEmpty else { return statuses }
    var sums = Array(repeating: EndedJobs(), count: names.count)
    if let shared = context.shared {
      // A reachable owner has already counted them.
      let unavailable = Set(statuses.filter { $0.state == .unavailable }.map(\.name))
      if !unavailable.isEmpty, let found = try? await shared.endedJobs(of: Array(unavailable)) {
        sums = names.map { unavailable.contains($0) ? found[$0] ?? EndedJobs() : EndedJobs() }
      }
    } else {
      let answers = await askAll(ownership.peers + [node], within: Self.countingTime) {
        try await $0.endedJobs(of: names)
      }
      for counts in answers.values where counts.count == names.count {
        for (index, count) in counts.enumerated() { sums[index] = sums[index] + count }
      }
    }
    let found = Dictionary(zip(names, sums), uniquingKeysWith: { $1 })
    return statuses.map { status in found[status.name].map { status.with(status.ended + $0) } ?? status }
  }
}

extension LocalNode {
  /// Replaces the in-memory counts of ended jobs with the store's. Keeps the in-memory counts if the store fails.
  func counted(_ statuses: [RunnerStatus]) async -> [RunnerStatus] {
    guard !statuses.isEmpty, let ended = try? await context.store.endedJobs(of: statuses.map(\.name)) else {
      return statuses
    }
    return statuses.map { $0.with(ended[$0.name] ?? EndedJobs()) }
  }

  /// Counts the ended jobs in this node's store for each of `names`, in order. Local runners count as zero, because
  /// their status already includes these jobs.
  func endedJobs(of names: [RunnerName]) async throws(SupervisorError) -> [EndedJobs] {
    let ended = try await storing(await context.store.endedJobs(of: names))
    return names.map { runners[$0] == nil ? ended[$0] ?? EndedJobs() : EndedJobs() }
  }
}

extension NodeComponent {
  /// Waits until the store has this node's rated starts, unless it is on a disk that hangs.
  func flushRates() async {
    if core.store.isRemote || !core.lifecycle.hasHungDisk { await local.rates.flush() }
  }

  /// Has queues count the starts that this node's store has against their rate limits.
  func loadRates(of queues: [JobQueue]) async throws(SupervisorError) {
    let starts = try await mappingStoreErrors(await local.rates.starts(of: queues.map(\.name)))
    for queue in queues { await queue.countEarlier(starts[queue.name] ?? []) }
  }
}

import EventLoop
import JobModel

/// Enforces unique keys against this node's store. Writes that need the same key take turns, so the second finds the
/// first one's job. Other nodes are kept out by `ClusterAdmission`, or by a shared store itself (`KeyClaim.current`).
package actor UniqueKeys {
  private let store: any JobStore
  private let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// For each key with writes in flight, a promise that resolves when the last one has finished.
  private var lastWrites: [ExclusiveName: Promise<Void>] = [:]

  init(store: any JobStore, loop: EventLoop) {
    self.store = store
    self.loop = loop
  }

  /// Runs `write`, or throws `duplicate` if another job holds this job's unique key. Call it on the loop.
  /// - Parameter isRetry: whether the job exists already, and is being started or retried.
  package nonisolated func unlessDuplicate<Value>(
    _ job: Job, isRetry: Bool = false, _ write: () async throws(SupervisorError) -> Value
  ) async throws(SupervisorError) -> Value {
    let turn = BatchTurn.current
    await turn?.pass(.key)
    guard let claim = KeyClaim(job, isNew: !isRetry) else {
      await turn?.pass(.write)
      return try await write()
    }
    let end = await lock([claim.name])
    defer { unlock([claim.name], end) }
    try await store.refuseDuplicate(job, isRetry: isRetry)
    await turn?.pass(.write)
    let outcome = await KeyClaim.$current.withValue(claim) { () async -> Result<Value, SupervisorError> in
      do throws(SupervisorError) { return .success(try await write()) } catch { return .failure(error) }
    }
    // Another node was faster. Look its job up for the error.
    if case .failure(let error) = outcome, error.cause == .contended {
      try await store.refuseDuplicate(job, isRetry: isRetry)
    }
    return try outcome.get()
  }

  /// Waits for the earlier writes that need one of these keys, and makes later ones wait for `unlock`.
  ///
  /// A call joins all its queues in one step, so two calls cannot wait for each other. It waits only for its direct
  /// predecessors, so the total cost of concurrent calls stays linear.
  package func lock(_ keys: Set<ExclusiveName>) async -> Promise<Void> {
    let end = Promise<Void>(on: loop)
    for former in keys.compactMap({ lastWrites.updateValue(end, forKey: $0) }) { await former.value() }
    return end
  }

  /// Call it on the loop.
  /// - Parameter end: what `lock` has returned.
  package nonisolated func unlock(_ keys: Set<ExclusiveName>, _ end: Promise<Void>) {
    assumeIsolated { this in
      for key in keys where this.lastWrites[key] === end { this.lastWrites[key] = nil }
    }
    end.resolve(())
  }
}

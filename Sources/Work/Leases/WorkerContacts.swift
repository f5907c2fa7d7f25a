/// Remembers which remote workers have called this node. Nothing is stored: workers reappear with their next call.
package struct WorkerContacts {
  private struct Contact {
    var at: ContinuousClock.Instant
    var hasFetched = false
    var executors: Set<ExecutorName>?
    var features = JobFeatures.all
    var openFetches = 0
    var hasHungUp = false

    func isConnected(at now: ContinuousClock.Instant) -> Bool {
      openFetches > 0 || !hasHungUp && now - at < WorkerContacts.connectedTime
    }
  }

  private var contacts: [WorkerStatus.ID: Contact] = [:]

  /// How long after a call a worker counts as connected, and how long it stays listed.
  private static let connectedTime = Duration.seconds(15)
  private static let listedTime = Duration.seconds(600)
  /// Bounds the memory for workers that use a new name for each call.
  private static let capacity = 10_000

  mutating func beginFetch(_ request: WorkRequest, at now: ContinuousClock.Instant) {
    update(WorkerStatus.ID(runner: request.runner, name: request.worker), at: now) {
      ($0.hasFetched, $0.executors, $0.features) = (true, request.executors, request.features)
      $0.openFetches += 1
    }
  }

  mutating func endFetch(_ request: WorkRequest, hasHungUp: Bool, at now: ContinuousClock.Instant) {
    update(WorkerStatus.ID(runner: request.runner, name: request.worker), at: now) {
      ($0.openFetches, $0.hasHungUp) = (max(0, $0.openFetches - 1), hasHungUp)
    }
  }

  /// Notes a call about a lease.
  mutating func note(_ id: WorkerStatus.ID, at now: ContinuousClock.Instant) { update(id, at: now) { _ in } }

  private mutating func update(
    _ id: WorkerStatus.ID, at now: ContinuousClock.Instant, _ change: (inout Contact) -> Void
  ) {
    if contacts.count >= Self.capacity, contacts[id] == nil {
      let oldestFirst = contacts.sorted { ($0.value.openFetches, $0.value.at) < ($1.value.openFetches, $1.value.at) }
      for (old, _) in oldestFirst.prefix(Self.capacity / 10) { contacts[old] = nil }
    }
    func touch(_ contact: inout Contact) {
      contact.at = now
      change(&contact)
    }
    touch(&contacts[id, default: Contact(at: now)])
  }

  package func lastCall(for runner: RunnerName) -> ContinuousClock.Instant? {
    contacts.lazy.filter { $0.key.runner == runner }.map(\.value.at).max()
  }

  /// Returns the connected or busy workers that support such a job.
  package func workers(for work: WorkKind, busy: Set<WorkerName>, at now: ContinuousClock.Instant) -> [WorkerName] {
    let capable = contacts.filter { id, contact in
      guard id.runner == work.runner, contact.isConnected(at: now) || busy.contains(id.name) else { return false }
      return contact.features.isSuperset(of: work.features) && contact.executors?.contains(work.executor) != false
    }
    return capable.keys.map(\.name)
  }

  /// - Parameter running: the jobs that each worker holds.
  mutating func statuses(running: [WorkerStatus.ID: [JobID]], on node: NodeName, at now: ContinuousClock.Instant)
    -> [WorkerStatus]
  {
    contacts = contacts.filter { running[$0] != nil || $1.openFetches > 0 || now - $1.at < Self.listedTime }
    return contacts.map { id, contact in
      let silence = contact.openFetches > 0 ? .zero : now - contact.at
      return WorkerStatus(
        id: id, node: node, hasFetched: contact.hasFetched, executors: contact.executors?.sorted(),
        running: running[id]?.sorted() ?? [],
        isConnected: contact.isConnected(at: now),
        silentMilliseconds: Int(silence / .milliseconds(1)))
    }
  }
}

extension LocalLeases {
  /// - Parameter runners: `nil` for all.
  func workers(of runners: [RunnerName]?) async -> [WorkerStatus] {
    let visible = runners.map { Set($0) }
    var running: [WorkerStatus.ID: [JobID]] = [:]
    for runner in await local.held.runners {
      for (id, attempt) in await runner.running {
        guard let lease = attempt.lease?.lease, lease.peer == nil, case .running(let record) = attempt.phase,
          visible?.contains(record.job.runner) ?? true
        else { continue }
        running[WorkerStatus.ID(runner: runner.name, name: lease.worker), default: []].append(id)
      }
    }
    return workerContacts.statuses(running: running, on: node, at: .now)
      .filter { visible?.contains($0.id.runner) ?? true }
  }
}

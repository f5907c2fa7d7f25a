import Cluster
import EventLoop
import JobFiles
import Logging

/// The node that holds a leased job, wherever it is.
protocol LeaseRecipient: Sendable {
  func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool
  func artifacts(of lease: WorkLease) -> any UploadTarget
  func end(_ lease: WorkLease, with report: AttemptReport) async throws(SupervisorError)
  func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState
  /// Throws `leaseOver` unless the job still runs under this lease. Does not renew it.
  func confirm(_ lease: WorkLease) async throws(SupervisorError)
}

/// Stores the output, artifacts and results of this node's worker services while their jobs' holder is unavailable, and
/// delivers them later. They then outlast the worker, which a deployment may replace at any time.
package actor ResultSpool {
  package struct Limits {
    /// Chunks have their own limit, so that large artifacts leave room for results.
    var chunkBytes = 1 << 30
    var otherBytes = 256 << 20
    var retryDelay = Duration.seconds(1)
  }

  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  nonisolated let limits: Limits
  private nonisolated let tasks: BackgroundTasks
  private nonisolated let logger: Logger
  /// `nil` until `open` has succeeded.
  private var delivery: SpoolDelivery?
  private var openFailure: UVError?
  private var leases: [WorkLease: SpooledLease] = [:]
  private var used = (chunks: 0, others: 0)
  /// The leases whose files are being changed.
  private var locked: Set<WorkLease> = []
  /// The leases that have a task to deliver them.
  private var delivering: Set<WorkLease> = []
  private var failures: [WorkLease: (since: ContinuousClock.Instant, reason: String, nodes: [NodeName])] = [:]
  /// How many of a worker's own reports of a lease's end are in flight.
  private var reports: [WorkLease: Int] = [:]
  private let changes: Waiters
  /// Workers retry a refused call, and the log may be on the disk that is full.
  private var refusalLogThrottle = LogThrottle(interval: .seconds(60))

  /// A stopping node no longer waits for a result whose delivery has failed for this long.
  private static var shutdownPatience: Duration { .seconds(TestDelays.capped(30)) }
  /// How long the end of a dead worker's lease is retried from memory, if the spool has no room for it.
  private static let abandonPatience = Duration.seconds(3600)

  package init(_ limits: Limits = Limits(), tasks: BackgroundTasks, on loop: EventLoop, logger: Logger) {
    (self.limits, self.tasks, self.loop, self.logger) = (limits, tasks, loop, logger)
    changes = Waiters(on: loop)
  }

  /// Loads what an earlier run has left, and begins to deliver it. Until then, all calls go to the holder.
  func open(_ directory: SpoolDirectory, for recipient: any LeaseRecipient) async {
    do throws(UVError) {
      let (found, ignored) = try await SideThreads.files.run { () throws(UVError) in try directory.load() }
      for name in ignored {
        logger.error("ignoring a file of an unknown format", metadata: ["path": "\(directory.path)/\(name)"])
      }
      (leases, delivery) = (found, SpoolDelivery(directory: directory, recipient: recipient, logger: logger))
      for (lease, state) in found {
        for file in state.queue + state.retained { count(file, times: 1) }
        startDelivery(of: lease)
      }
    } catch {
      openFailure = error
    }
  }

  // MARK: Workers' calls

  /// Returns `false` if the holder has cut the piece at its output limit.
  func keep(_ piece: OutputPiece, of lease: WorkLease, at holder: any LeaseRecipient) async throws(SupervisorError)
    -> Bool
  {
    try await pass(.output, of: lease) { () async throws(SupervisorError) in
      try await holder.keep(piece, of: lease)
    } toSpool: {
      await store(.output(piece), of: lease) ? true : nil
    }
  }

  func put(_ chunks: [[UInt8]], of lease: WorkLease, at holder: any LeaseRecipient) async throws {
    try await passUpload(.chunks, of: lease) {
      try await holder.artifacts(of: lease).put(chunks)
    } toSpool: {
      await store(.chunks(chunks), of: lease) ? () : nil
    }
    guard leases[lease] != nil else { return }
    let names = await SideThreads.files.run { chunks.map(Chunk.name) }
    leases[lease]?.chunkNames.formUnion(names)
  }

  func commit(_ tree: FileTree, of lease: WorkLease, at holder: any LeaseRecipient) async throws -> FileCommit {
    try await passUpload(.artifacts, of: lease) {
      try await holder.artifacts(of: lease).commit(tree)
    } toSpool: {
      let known = leases[lease]?.chunkNames ?? []
      let (set, missing) = await SideThreads.files.run {
        (FileSet(tree, of: lease.runner), Set(tree.files.flatMap(\.chunks)).subtracting(known).sorted())
      }
      guard missing.isEmpty else { return .missing(missing) }
      return await store(.artifacts(set), of: lease) ? .stored(id: set.id) : nil
    }
  }

  /// Ends a lease with its worker's report. If another end is in the spool, that one stands.
  /// - Parameter toHolder: reports it, and returns the worker's next jobs.
  func end(
    _ lease: WorkLease, with report: AttemptReport, toHolder: @Sendable () async throws(SupervisorError) -> [LeasedJob]
  ) async throws(SupervisorError) -> [LeasedJob] {
    reports[lease, default: 0] += 1
    defer {
      reports[lease] = reports[lease] == 1 ? nil : reports[lease].map { $0 - 1 }
      changes.resumeAll()
    }
    let entry = SpoolEntry.end(report)
    if leases[lease]?.hasEnd == true { return [] }
    return try await pass(entry.kind, of: lease, toHolder: toHolder) { await store(entry, of: lease) ? [] : nil }
  }

  /// Ends the lease of a worker that is gone, unless a report that it has sent does so.
  func abandon(_ lease: WorkLease, with report: AttemptReport, at holder: any LeaseRecipient) async {
    guard await changes.waitUnlessCancelled(while: { reports[lease] != nil }) else { return }
    let deadline = ContinuousClock.now + Self.abandonPatience
    repeat {
      do throws(SupervisorError) {
        _ = try await end(lease, with: report) { () async throws(SupervisorError) in
          try await holder.end(lease, with: report)
          return []
        }
        return
      } catch .leaseOver(lease.job) {
        return
      } catch {
        if error.awaitsRecipient, .now < deadline { continue }
        return logger.warning(
          "cannot end the lease of a worker that is gone", metadata: ["job": "\(lease.job)", "reason": "\(error)"])
      }
    } while (try? await loop.sleep(for: limits.retryDelay * 3)) != nil
  }

  /// - Parameter toSpool: returns `nil` if it has stored nothing.
  private func pass<Value: Sendable>(
    _ kind: SpoolEntry.Kind, of lease: WorkLease, toHolder: () async throws(SupervisorError) -> Value,
    toSpool: () async -> Value?
  ) async throws(SupervisorError) -> Value {
    switch leases[lease]?.route(for: kind) ?? .holderFirst {
    case .holderFirst:
      do throws(SupervisorError) { return try await toHolder() } catch {
        guard error.awaitsRecipient, let value = await toSpool() else { throw error }
        return value
      }
    case .spoolFirst:
      if let value = await toSpool() { return value }
      return try await toHolder()
    case .spoolOnly:
      if let value = await toSpool() { return value }
      throw .store(
        .unavailable("earlier calls for job \(lease.job) await their delivery", retryAfterMilliseconds: 1000))
    case .ended: throw .leaseOver(lease.job)
    }
  }

  /// Like `pass`, for calls that may also throw a `FileError`.
  private func passUpload<Value: Sendable>(
    _ kind: SpoolEntry.Kind, of lease: WorkLease, toHolder: () async throws -> Value, toSpool: () async -> Value?
  ) async throws -> Value {
    try await pass(kind, of: lease) { () async throws(SupervisorError) -> Result<Value, any Error> in
      do { return .success(try await toHolder()) } catch let error as SupervisorError { throw error } catch {
        return .failure(error)
      }
    } toSpool: {
      await toSpool().map { .success($0) }
    }.get()
  }

  // MARK: Files

  /// Returns whether the entry is on disk. Nothing follows the end of a lease, and a second end counts as stored.
  private func store(_ entry: SpoolEntry, of lease: WorkLease) async -> Bool {
    guard let directory = delivery?.directory else { return false }
    await lock(lease)
    defer { unlock(lease) }
    if leases[lease]?.hasEnd == true { return entry.kind.endsLease }
    let bytes = await SideThreads.files.run { SpoolDirectory.encode(entry, of: lease) }
    let file = SpoolFile(number: leases[lease]?.nextNumber ?? 0, kind: entry.kind, bytes: bytes.count)
    let room = file.kind == .chunks ? limits.chunkBytes - used.chunks : limits.otherBytes - used.others
    guard file.bytes <= room else { return refuse(lease, "the spool is full") }
    count(file, times: 1)
    do throws(UVError) {
      try await SideThreads.files.run { () throws(UVError) in try directory.write(bytes, to: file, of: lease) }
    } catch {
      count(file, times: -1)
      return refuse(lease, "\(error)")
    }
    leases[lease, default: SpooledLease()].add(file)
    startDelivery(of: lease)
    return true
  }

  private func refuse(_ lease: WorkLease, _ reason: String) -> Bool {
    guard let omitted = refusalLogThrottle.admit() else { return false }
    logger.warning(
      "cannot spool a call of a worker",
      metadata: ["job": "\(lease.job)", "reason": "\(reason)", "suppressed": "\(omitted)"])
    return false
  }

  /// - Parameter only: `nil` for all files of the lease.
  private func remove(_ only: SpoolFile?, of lease: WorkLease, from directory: SpoolDirectory) async {
    await lock(lease)
    defer { unlock(lease) }
    guard let state = leases[lease] else { return }
    let files = only.map { [$0] } ?? state.retained + state.queue
    await SideThreads.files.run { directory.remove(files, of: lease) }
    for file in files { count(file, times: -1) }
    leases[lease]?.remove(Set(files))
    if leases[lease]?.isEmpty == true { leases[lease] = nil }
  }

  private func count(_ file: SpoolFile, times: Int) {
    if file.kind == .chunks { used.chunks += times * file.bytes } else { used.others += times * file.bytes }
  }

  private func lock(_ lease: WorkLease) async {
    await changes.wait(while: { locked.contains(lease) })
    locked.insert(lease)
  }

  private func unlock(_ lease: WorkLease) {
    locked.remove(lease)
    changes.resumeAll()
  }

  // MARK: Delivery

  private func startDelivery(of lease: WorkLease) {
    guard let delivery, delivering.insert(lease).inserted else { return }
    tasks.start { await self.deliver(lease, by: delivery) }
  }

  private func deliver(_ lease: WorkLease, by delivery: SpoolDelivery) async {
    // A worker stops renewing once its report is acknowledged.
    let renewals = tasks.start {
      await self.loop.repeating(every: self.limits.retryDelay) {
        if await self.leases[lease]?.hasEnd == true { _ = try? await delivery.recipient.renew(lease) }
      }
    }
    while !Task.isCancelled, let state = leases[lease] {
      do {
        let step = try await delivery.deliverNext(of: lease, state)
        failures[lease] = nil
        switch step {
        case .delivered(let file): await remove(file, of: lease, from: delivery.directory)
        case .refused(let artifacts, let reason): leases[lease]?.noteRefusal(of: artifacts, reason)
        case .leaseOver: await remove(nil, of: lease, from: delivery.directory)
        case .idle: try? await loop.sleep(for: limits.retryDelay)
        }
      } catch {
        let nodes = (error as? SupervisorError)?.unreachableNodes ?? []
        failures[lease] = (failures[lease]?.since ?? .now, "\(error)", nodes)
        changes.resumeAll()
        try? await loop.sleep(for: limits.retryDelay)
      }
    }
    delivering.remove(lease)
    renewals.cancel()
  }

  // MARK: Status

  /// The number of results that only this node has.
  package var resultCount: Int { leases.values.count(where: \.hasResult) }

  /// Waits for the results that can be delivered, since this node may be down for longer than their leases.
  package func flush(by deadline: ContinuousClock.Instant) async {
    func isPending() -> Bool {
      leases.contains { $1.hasResult && failures[$0].map { .now - $0.since < Self.shutdownPatience } != false }
    }
    await changes.waitUnlessCancelled(while: isPending, atMost: max(.zero, deadline - .now))
    guard resultCount > 0 else { return }
    logger.warning("results of workers wait for this node's next start", metadata: ["results": "\(resultCount)"])
  }

  /// Describes the results that cannot be delivered.
  package func problem(of node: NodeName) -> Problem? {
    if let openFailure {
      return Problem(
        .resultsHeld, subject: node.rawValue, cause: "\(node) cannot read the results of its workers: \(openFailure)",
        remedy: "correct that cause, and restart \(node)")
    }
    let failing = failures.filter { leases[$0.key]?.hasResult == true }.values
    guard let reason = failing.map(\.reason).min() else { return nil }
    let held = "\(node) holds \(failing.count) result\(failing.count == 1 ? "" : "s") of its workers"
    let absent = Set(failing.flatMap(\.nodes)).sorted().map(\.rawValue)
    let names = absent.joined(separator: " and ")
    return Problem(
      .resultsHeld, subject: node.rawValue, cause: absent.isEmpty ? "\(held): \(reason)" : "\(held) for \(names)",
      remedy: absent.isEmpty
        ? "correct that cause; the node keeps trying" : "start \(names), or forget \(absent.count == 1 ? "it" : "them")"
    )
  }
}

extension SupervisorError {
  /// Whether the job's holder may accept the same call later.
  var awaitsRecipient: Bool { isTransient || awaitsHolder || self == .store(.cancelled) }

  fileprivate var unreachableNodes: [NodeName] {
    switch self {
    case .nodeNotReached(let node, _), .callLost(let node, _): [node]
    case .ownerUnreachable(let nodes, _): nodes
    default: []
    }
  }
}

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

/// The node's outbox. It stores the results of all attempts on this node, with their output and artifacts, while their
/// jobs' holder or the store is unavailable, and delivers them later. They then outlast a worker service and this process.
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
  private var directory: SpoolDirectory?
  private var observer: (@Sendable (Set<UInt64>) -> Void)?
  private var openFailure: UVError?
  private var leases: [WorkLease: SpooledLease] = [:]
  private var used = (chunks: 0, others: 0)
  /// The leases whose files are being changed.
  private var locked: Set<WorkLease> = []
  /// The leases that have a task to deliver them.
  private var delivering: Set<WorkLease> = []
  private var failures: [WorkLease: (since: ContinuousClock.Instant, reason: String, nodes: [NodeName])] = [:]
  /// How many reports of a lease's end are in flight, past the spool.
  private var reports: [WorkLease: Int] = [:]
  private let changes: Waiters
  /// Workers retry a refused call, and the log may be on the disk that is full.
  private var refusalLogThrottle = LogThrottle(interval: .seconds(60))

  /// A report or an upload that is not acknowledged for this long is copied to the spool.
  private static let patience = Duration.seconds(1)
  /// A stopping node no longer waits for a result whose delivery has failed for this long.
  private static var shutdownPatience: Duration { .seconds(TestDelays.capped(30)) }
  /// How long the end of a dead worker's lease is retried from memory, if the spool has no room for it.
  private static let abandonPatience = Duration.seconds(3600)

  package init(_ limits: Limits = Limits(), tasks: BackgroundTasks, on loop: EventLoop, logger: Logger) {
    (self.limits, self.tasks, self.loop, self.logger) = (limits, tasks, loop, logger)
    changes = Waiters(on: loop)
  }

  /// Loads what an earlier run has left. Until then, all calls go to the holder.
  func open(_ directory: SpoolDirectory) async {
    do throws(UVError) {
      let (found, ignored) = try await SideThreads.files.run { () throws(UVError) in try directory.load() }
      for name in ignored {
        logger.error("ignoring a file of an unknown format", metadata: ["path": "\(directory.path)/\(name)"])
      }
      (leases, self.directory) = (found, directory)
      for state in found.values { for file in state.queue + state.retained { count(file, times: 1) } }
    } catch {
      openFailure = error
    }
  }

  /// Begins to deliver what an earlier run has left.
  func start(for recipient: any LeaseRecipient) {
    for lease in leases.keys { startDelivery(of: lease, to: recipient) }
    announceResults()
  }

  /// Delivers one lease of an earlier run, and waits for that.
  func deliver(_ lease: WorkLease, to recipient: any LeaseRecipient, within time: Duration) async {
    startDelivery(of: lease, to: recipient)
    await changes.waitUnlessCancelled(while: { leases[lease] != nil }, atMost: time)
  }

  /// - Parameter observer: called on the loop with the numbers of the leases whose results only this node has.
  package func observe(_ observer: @escaping @Sendable (Set<UInt64>) -> Void) { self.observer = observer }

  private func announceResults() { observer?(Set(leases.filter(\.value.hasResult).map(\.key.number))) }

  // MARK: Calls about a lease

  /// Returns `false` if the holder has cut the piece at its output limit.
  func keep(_ piece: OutputPiece, of lease: WorkLease, at holder: any LeaseRecipient) async throws(SupervisorError)
    -> Bool
  {
    try await pass(.output, of: lease) { () async throws(SupervisorError) in
      try await holder.keep(piece, of: lease)
    } toSpool: {
      await store(.output(piece), of: lease, for: holder) ? true : nil
    }
  }

  func put(_ chunks: [[UInt8]], of lease: WorkLease, at holder: any LeaseRecipient) async throws {
    try await passUpload(.chunks, of: lease, at: holder) {
      try await holder.artifacts(of: lease).put(chunks)
    } toSpool: {
      await store(.chunks(chunks), of: lease, for: holder) ? () : nil
    }
    guard leases[lease] != nil else { return }
    let names = await SideThreads.files.run { chunks.map(Chunk.name) }
    leases[lease]?.chunkNames.formUnion(names)
  }

  func commit(_ tree: FileTree, offering chunks: ChunkOffer? = nil, of lease: WorkLease, at holder: any LeaseRecipient)
    async throws -> FileCommit
  {
    try await passUpload(.artifacts, of: lease, at: holder) {
      guard let chunks else { return try await holder.artifacts(of: lease).commit(tree) }
      return try await holder.artifacts(of: lease).commit(tree, offering: chunks)
    } toSpool: {
      let known = leases[lease]?.chunkNames ?? []
      let (set, missing) = await SideThreads.files.run {
        (FileSet(tree, of: lease.runner), Set(tree.files.flatMap(\.chunks)).subtracting(known).sorted())
      }
      guard missing.isEmpty else { return .missing(missing) }
      return await store(.artifacts(set), of: lease, for: holder) ? .stored(id: set.id) : nil
    }
  }

  /// Ends a lease with a report. If another end is in the spool, that one stands.
  /// - Parameters:
  ///   - split: makes the report's entries, should it go to the spool.
  ///   - toHolder: reports it, and returns the next jobs. It is never cancelled, since it may bring leases.
  func end(
    _ lease: WorkLease, with report: AttemptReport, at holder: any LeaseRecipient,
    split: @escaping @Sendable (AttemptReport) -> ReportParts = { ReportParts(whole: $0) },
    toHolder: @Sendable () async throws(SupervisorError) -> [LeasedJob]
  ) async throws(SupervisorError) -> [LeasedJob] {
    if leases[lease]?.hasEnd == true { return [] }
    reports[lease, default: 0] += 1
    defer { endReport(of: lease) }
    var copying: Task<Void, Never>?
    return try await pass(SpoolEntry.end(report).kind, of: lease) { () async throws(SupervisorError) in
      let copy = DelayedTask(after: Self.patience, on: loop) {
        _ = await self.store(split(report), of: lease, for: holder)
      }
      defer { copying = copy.cancel() }
      let next = try await toHolder()
      if let task = copy.cancel() { discard(lease, after: task) }
      return next
    } toSpool: {
      await copying?.value
      return await store(split(report), of: lease, for: holder) ? [] : nil
    }
  }

  /// Like `end`, for a list. It stores the reports only if the holder is slow, and leaves those that the holder has not
  /// recorded to `end`.
  func exchange(
    _ ends: [LeaseEnd], at holder: any LeaseRecipient, toHolder: @Sendable () async -> LeaseExchange
  ) async -> LeaseExchange {
    // Earlier calls about these leases may await their delivery.
    guard leases.isEmpty || !ends.contains(where: { leases[$0.lease] != nil }) else {
      return LeaseExchange(failing: ends)
    }
    for end in ends { reports[end.lease, default: 0] += 1 }
    defer { for end in ends { endReport(of: end.lease) } }
    let copy = DelayedTask(after: Self.patience, on: loop) {
      _ = await ends.concurrentMap(on: self.loop) { await self.store(.end($0.report), of: $0.lease, for: holder) }
    }
    let answer = await toHolder()
    if let task = copy.cancel() {
      for (end, isRecorded) in zip(ends, answer.recorded) where isRecorded { discard(end.lease, after: task) }
    }
    return answer
  }

  private func endReport(of lease: WorkLease) {
    reports[lease] = reports[lease] == 1 ? nil : reports[lease].map { $0 - 1 }
    changes.resumeAll()
  }

  /// Deletes the copy of a report that was acknowledged after all. The disk may hang, so nothing waits for that.
  private func discard(_ lease: WorkLease, after copying: Task<Void, Never>) {
    guard let directory else { return }
    reports[lease, default: 0] += 1
    tasks.start {
      await copying.value
      await self.remove(nil, of: lease, from: directory)
      await self.endReport(of: lease)
    }
  }

  /// Ends the lease of a worker that is gone, unless a report that it has sent does so.
  func abandon(_ lease: WorkLease, with report: AttemptReport, at holder: any LeaseRecipient) async {
    guard await changes.waitUnlessCancelled(while: { reports[lease] != nil }) else { return }
    let deadline = ContinuousClock.now + Self.abandonPatience
    repeat {
      do throws(SupervisorError) {
        _ = try await end(lease, with: report, at: holder) { () async throws(SupervisorError) in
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

  /// Like `pass`, for calls that may also throw a `FileError`. The report waits for them, so a slow one is given up if
  /// the spool can take it.
  private func passUpload<Value: Sendable>(
    _ kind: SpoolEntry.Kind, of lease: WorkLease, at holder: any LeaseRecipient,
    toHolder: @escaping @Sendable () async throws -> Value, toSpool: () async -> Value?
  ) async throws -> Value {
    let mayDivert = directory != nil && leases[lease]?.route(for: kind) ?? .holderFirst == .holderFirst
    return try await pass(kind, of: lease) { () async throws(SupervisorError) -> Result<Value, any Error> in
      let isAnswered = Promise<Bool>(on: loop)
      let call = Task(executorPreference: loop) {
        defer { isAnswered.resolve(true) }
        return try await toHolder()
      }
      defer { call.cancel() }
      if mayDivert, await isAnswered.valueUnlessCancelled(atMost: Self.patience) == nil, !Task.isCancelled {
        leases[lease, default: SpooledLease()].divertsUploads = true
        startDelivery(of: lease, to: holder)
        if let value = await toSpool() { return .success(value) }
      }
      let result = await withTaskCancellationHandler {
        await call.result
      } onCancel: {
        call.cancel()
      }
      if case .failure(let error as SupervisorError) = result { throw error }
      return result
    } toSpool: {
      await toSpool().map { .success($0) }
    }.get()
  }

  // MARK: Files

  private func store(_ parts: ReportParts, of lease: WorkLease, for holder: any LeaseRecipient) async -> Bool {
    for piece in parts.pieces where leases[lease]?.hasEnd != true {
      guard await store(.output(piece), of: lease, for: holder) else { return false }
    }
    return await store(.end(parts.report), of: lease, for: holder)
  }

  /// Returns whether the entry is on disk. Nothing follows the end of a lease, and a second end counts as stored.
  private func store(_ entry: SpoolEntry, of lease: WorkLease, for holder: any LeaseRecipient) async -> Bool {
    guard let directory else { return false }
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
    startDelivery(of: lease, to: holder)
    if file.kind == .result { announceResults() }
    return true
  }

  private func refuse(_ lease: WorkLease, _ reason: String) -> Bool {
    guard let omitted = refusalLogThrottle.admit() else { return false }
    logger.warning(
      "cannot spool the output or the result of a job",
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
    if state.hasResult, !leases.values.contains(where: \.hasResult) { announceResults() }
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

  private func startDelivery(of lease: WorkLease, to recipient: any LeaseRecipient) {
    guard let directory, delivering.insert(lease).inserted else { return }
    let delivery = SpoolDelivery(directory: directory, recipient: recipient, logger: logger)
    tasks.start { await self.deliver(lease, by: delivery) }
  }

  private func deliver(_ lease: WorkLease, by delivery: SpoolDelivery) async {
    // A worker stops renewing once its report is acknowledged.
    let renewals = tasks.start {
      await self.loop.repeating(every: self.limits.retryDelay) {
        if await self.leases[lease]?.hasEnd == true { _ = try? await delivery.recipient.renew(lease) }
      }
    }
    // The entries may be the copy of a report that is still in flight.
    while await changes.waitUnlessCancelled(while: { reports[lease] != nil }), !Task.isCancelled,
      let state = leases[lease]
    {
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
    failures[lease] = nil
    delivering.remove(lease)
    renewals.cancel()
  }

  // MARK: Status

  /// The number of results that only this node has.
  package var resultCount: Int { leases.values.count(where: \.hasResult) }

  var leaseNumbers: [UInt64] { leases.keys.map(\.number) }

  /// The leases whose ends are in the spool.
  var endedLeases: [WorkLease] { leases.filter(\.value.hasEnd).map(\.key) }

  /// Whether the end of a lease is in the spool, and no report of it is in flight.
  func isDelivering(_ lease: WorkLease) -> Bool { leases[lease]?.hasEnd == true && reports[lease] == nil }

  /// Waits for the results that can be delivered, since this node may be down for longer than their leases.
  package func flush(by deadline: ContinuousClock.Instant) async {
    func isPending() -> Bool {
      leases.contains { $1.hasResult && failures[$0].map { .now - $0.since < Self.shutdownPatience } != false }
    }
    await changes.waitUnlessCancelled(while: isPending, atMost: max(.zero, deadline - .now))
    guard resultCount > 0 else { return }
    logger.warning("results of jobs wait for this node's next start", metadata: ["results": "\(resultCount)"])
  }

  /// Describes the results that cannot be delivered.
  /// - Parameter isPresent: whether a member is alive. A broken link to one is a problem of its own.
  package func problem(of node: NodeName, isPresent: @Sendable (NodeName) -> Bool = { _ in false }) -> Problem? {
    if let openFailure {
      return Problem(
        .resultsHeld, subject: node.rawValue, cause: "\(node) cannot read its spooled results: \(openFailure)",
        remedy: "correct that cause, and restart \(node)")
    }
    let failing = failures.filter { lease, failure in
      leases[lease]?.hasResult == true && (failure.nodes.isEmpty || !failure.nodes.allSatisfy(isPresent))
    }.values
    guard let reason = failing.map(\.reason).min() else { return nil }
    let held = "\(node) holds \(failing.count) result\(failing.count == 1 ? "" : "s")"
    let absent = Set(failing.flatMap(\.nodes)).filter { !isPresent($0) }.sorted().map(\.rawValue)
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
    case .ownerUnreachable(let nodes, _), .noMajority(let nodes): nodes
    default: []
    }
  }
}

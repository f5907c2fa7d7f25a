import EventLoop

/// The owner's side of one attempt that a peer or remote worker executes: adds the clock and the store to `LeaseHold`.
package actor LeasedWork {
  private nonisolated let loop: EventLoop
  private let store: any FullJobStore
  private let lifecycle: NodeLifecycle
  private let maxOutputBytes: Int
  package nonisolated let lease: JobLease
  private let job: JobID
  private let attempt: Int
  /// The state machine of the lease; unrelated to a queue being on hold.
  private var hold: LeaseHold
  private var output = UploadedOutput()
  private var copy: UploadCopy?
  private let isResumed: Bool
  /// The number for a piece that comes without one, and whether it allows for those that an earlier owner stored.
  private var nextPiece = (number: 0, coversStore: false)
  /// What the worker has reported, if that has ended the lease.
  private(set) var report: AttemptReport?
  private var stage = Stage.held
  /// Tasks that wait for the lease to end or for the next stage.
  private let changes: Waiters
  /// Signalled when the worker uploads output, and when the job leaves its runner.
  package nonisolated let outputSignal: ChangeSignal
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  /// How far the runner is with the end of the attempt.
  private enum Stage: Comparable {
    case held
    /// The store has queued it for writing, and the job's slot is free.
    case accepted
    /// It will not be written.
    case abandoned
    case recorded
  }

  init(
    _ lease: JobLease, of job: JobID, attempt: Int, timeLeft: Duration? = nil, isResumed: Bool = false,
    store: any FullJobStore, maxOutputBytes: Int, copy: UploadCopy? = nil, lifecycle: NodeLifecycle = NodeLifecycle(),
    on loop: EventLoop
  ) {
    (self.copy, self.isResumed, self.lifecycle) = (copy, isResumed, lifecycle)
    self.lease = lease
    self.store = store
    self.maxOutputBytes = maxOutputBytes
    self.loop = loop
    self.job = job
    self.attempt = attempt
    hold = LeaseHold(lease, at: .now, timeLeft: timeLeft, isResumed: isResumed, isShared: store.asShared != nil)
    changes = Waiters(on: loop)
    outputSignal = ChangeSignal(on: loop)
  }

  // MARK: The runner

  /// A timer that is this late shows that this process was paused.
  private static var stallTime: Duration { .seconds(2) }

  /// Waits until the lease has ended or is detached.
  func ended() async -> LeaseHold {
    while true {
      if hold.ending == nil, hold.end <= .now { await outlastOutage() }
      hold.elapse(at: .now)
      if hold.ending != nil { return hold }
      if hold.end <= .now, hold.recorded != .revoked {
        await revoke()
        continue
      }
      await changes.waitUnlessCancelled(while: { hold.ending == nil }, atMost: hold.end - .now)
      if hold.end + Self.stallTime < .now { hold.resume(at: .now) }
    }
  }

  /// Expires nothing while this node lacks its lease or its database, and grants a full period afterwards. The holder
  /// may have a result that it could not deliver.
  private func outlastOutage() async {
    var isCutOff = lifecycle.lacksLease
    if !isCutOff, store.isRemote { isCutOff = await store.outage() != nil }
    guard let start = isCutOff ? .now : lifecycle.reconnectedAt, start + .seconds(lease.seconds) > hold.end else {
      return
    }
    hold.resume(at: start)
  }

  /// Tries once to keep other nodes from renewing the lease, and pauses after a failure.
  private func revoke() async {
    do throws(JobStoreError) {
      let renewals = try await store.asShared?.revoke(lease, of: job, known: hold.recorded)
      if let renewals { note(renewals) } else { end(.detached) }
    } catch {
      // The store logs its outage.
      await changes.waitUnlessCancelled(while: { hold.ending == nil }, atMost: .seconds(1))
    }
  }

  package func note(_ renewals: RecordedRenewals) { hold.note(renewals, at: .now) }

  package var hasEnded: Bool { hold.ending != nil }
  package var isDetached: Bool { hold.ending == .detached }

  /// Stops the job; a remote worker finds out at its next renewal.
  func stop(_ reason: String) { hold.stop(reason) }

  /// Ends the lease without a report: as `detached`, or as `expired` if its holder is certainly gone.
  package func end(_ ending: AttemptEnd) {
    hold.end(by: ending)
    changes.resumeAll()
  }

  func noteAccepted() {
    stage = .accepted
    changes.resumeAll()
  }

  /// Copies the output that came with the worker's report, once that is recorded.
  func copyReportedOutput() async {
    guard copy != nil, let report else { return }
    if let output = report.output {
      copy?.pass(OutputPiece(number: 0, output: output))
      return
    }
    // A program's standard output is not uploaded if it is all that its result says. A task's result is not output.
    guard copy?.hasPieces == false, case .finished(let outcome) = report.end, outcome.exitStatus != nil,
      case .success(let text) = outcome.result
    else { return }
    if isResumed { try? await countStoredPieces(of: job) }
    if nextPiece.number == 0 { copy?.pass(OutputPiece(number: 0, output: JobOutput(stdout: Array(text.utf8)))) }
  }

  /// Copies the lines that have no line feed yet.
  func finishCopy() { copy?.finish() }

  /// Notes that the runner has finished with this attempt: the end of the lease is on disk, or will not be written.
  func dropped(isRecorded: Bool) {
    stage = isRecorded ? .recorded : .abandoned
    hold.settle()
    finishCopy()
    changes.resumeAll()
    outputSignal.signal()
  }

  // MARK: The worker

  package func renew(_ lease: WorkLease) async -> RenewalState {
    if await store.outage() != nil { hold.postponeTimeout(at: .now) }
    return hold.renew(lease.number, at: .now)
  }

  /// Stores a piece of the job's output.
  /// - Returns: `false` if it would exceed this node's output limit; `nil` if the lease is not in force.
  package func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool? {
    guard hold.lease.number == lease.number, hold.ending == nil else { return nil }
    var piece = piece
    if piece.number == OutputPiece.unnumbered {
      try await mappingStoreErrors(await countStoredPieces(of: lease.job))
      guard hold.ending == nil else { return nil }
      piece.number = nextPiece.number
    }
    notePiece(piece.number)
    // The setting is per stream, and there are two: stdout and stderr.
    let replacement = output.replacement(for: piece, limit: 2 * maxOutputBytes)
    try await mappingStoreErrors(await store.keep(replacement ?? [piece], of: lease.job, attempt: attempt))
    outputSignal.signal()
    // The job may have been offered to its next owner without this piece.
    if isDetached, store.asEmbedded != nil { return nil }
    copy?.pass(piece)
    if stage >= .abandoned { finishCopy() }
    return replacement == nil
  }

  private func notePiece(_ number: Int) {
    // The last two numbers are for what follows dropped bytes.
    if number < OutputPiece.tailNumber - 1 { nextPiece.number = max(nextPiece.number, number + 1) }
  }

  private func countStoredPieces(of id: JobID) async throws(JobStoreError) {
    guard !nextPiece.coversStore else { return }
    if case .pieces(let stored) = try await store.storedOutput(of: store.record(id), attempt: attempt) {
      for outline in stored { notePiece(outline.piece.number) }
    }
    nextPiece.coversStore = true
  }

  /// Ends the lease and waits until the resulting transition is on disk.
  /// - Parameter meanwhile: runs once the job's slot is free, if it was this call that ended the lease.
  /// - Returns: whether it was this call that ended it.
  package func close(_ lease: WorkLease, with report: AttemptReport, meanwhile: (@Sendable () async -> Void)? = nil)
    async
    -> Bool
  {
    guard hold.lease.number == lease.number else { return false }
    let isFirst = hold.close(lease.number, by: report.end, at: .now)
    if isFirst { self.report = report }
    changes.resumeAll()
    if isFirst, let meanwhile, await changes.waitUnlessCancelled(while: { stage == .held }) { await meanwhile() }
    await changes.waitUnlessCancelled(while: { stage <= .accepted })
    return isFirst
  }

  func close(_ lease: WorkLease, by ending: AttemptEnd) async -> Bool {
    await close(lease, with: AttemptReport(ending))
  }

  /// Whether the end of the attempt is on disk.
  package var isRecorded: Bool { stage == .recorded }
}

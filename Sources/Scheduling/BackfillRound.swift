/// The reads and writes from which a backfill is made. `BackfillHistoryTests` interleaves and interrupts them.
package protocol BackfillStores: Sendable {
  func firing(after time: Int64) -> Int64?
  /// Returns `nil` only if no node has the run.
  func status(at time: Int64) async throws(SupervisorError) -> JobStatus?
  /// Whether the run is known to have completed, although it is no longer stored.
  func hadCompleted(at time: Int64) -> Bool
  /// Whether a run that is not one of these is unfinished, and must not wait for further ones.
  func hasRegularRun(besides active: [Int64]) async throws(SupervisorError) -> Bool
  /// Deletes whatever is stored of a run, unless the record is no longer at `known`.
  func clear(at time: Int64, status: JobStatus?, known: BackfillProgress) async throws(SupervisorError)
  /// Creates a run, or the missing parts of it.
  func create(at time: Int64) async throws(SupervisorError)
  /// Replaces the record if it is still at `known`, and returns whether it was.
  func save(_ progress: BackfillProgress, over known: BackfillProgress) async throws(SupervisorError) -> Bool
}

/// One step of a backfill. A time is recorded as active before its run is created, and leaves the record in the write that
/// counts it, so the next owner can continue after any interruption.
package struct BackfillRound: Sendable {
  private let stores: any BackfillStores
  private let backfill: Backfill
  private let known: BackfillProgress
  private var progress: BackfillProgress
  /// The active times whose runs are not wholly stored.
  private var missing: [Int64] = []
  private var error: SupervisorError?
  private var isYielding = false

  /// So that a cancellation is noticed among many completed runs.
  private static let maximumKept = 200

  package init(_ status: BackfillStatus, _ stores: any BackfillStores) {
    (self.stores, backfill, known, progress) = (stores, status.backfill, status.progress, status.progress)
  }

  /// - Parameter created: the active times whose runs this owner has created. Any other may be partial.
  package mutating func run(created: inout Set<Int64>) async throws(SupervisorError) {
    await countEnds(created: created)
    do { try await takeFirings() } catch { self.error = self.error ?? error }
    if progress != known {
      guard try await stores.save(progress, over: known) else { return }
    }
    created.formIntersection(progress.active)
    let errors = await missing.concurrentMap { [stores] time -> SupervisorError? in
      do throws(SupervisorError) { try await stores.create(at: time) } catch { return error }
      return nil
    }
    created.formUnion(zip(missing, errors).filter { $0.1 == nil }.map(\.0))
    let (saved, obstacle) = (progress, errors.compactMap(\.self).first ?? error)
    let turn = isYielding ? "a regular run of the schedule is unfinished" : nil
    progress.setObstacle(obstacle.map { "\($0)" } ?? turn, isLasting: obstacle?.isTransient == false)
    if progress != saved { _ = try await stores.save(progress, over: saved) }
  }

  private mutating func countEnds(created: Set<Int64>) async {
    let lookups = await known.active.concurrentMap { [stores] time in
      await Result.of { () async throws(SupervisorError) in try await stores.status(at: time) }
    }
    for (time, lookup) in zip(known.active, lookups) {
      switch lookup {
      case .success(let status?) where status.isFinal: progress.count(time, isSuccess: status == .completed)
      case .success(.created?) where !created.contains(time): missing.append(time)
      case .success(.some): break
      // Someone has deleted it.
      case .success(nil) where created.contains(time): progress.count(time, isSuccess: false)
      case .success(nil): if backfill.isCancelled { progress.drop(time) } else { missing.append(time) }
      case .failure(let failure): if backfill.isCancelled { progress.drop(time) } else { error = failure }
      }
    }
  }

  private mutating func takeFirings() async throws(SupervisorError) {
    guard !backfill.isCancelled, hasRoom else { return }
    isYielding = try await stores.hasRegularRun(besides: known.active)
    while !isYielding, hasRoom, progress.kept - known.kept < Self.maximumKept {
      guard let time = stores.firing(after: progress.cursor), time <= backfill.last else {
        throw .nodeUnavailable(nil, "its schedule's times have changed; cancel it, and start another")
      }
      let status = try await stores.status(at: time)
      let isKept = !backfill.terms.reruns && (status.map { $0 == .completed } ?? stores.hadCompleted(at: time))
      if !isKept, status?.isFinal != false {
        try await stores.clear(at: time, status: status, known: known)
        missing.append(time)
      }
      progress.take(time, isKept: isKept)
    }
  }

  private var hasRoom: Bool { progress.active.count < backfill.terms.parallel && progress.cursor < backfill.last }
}

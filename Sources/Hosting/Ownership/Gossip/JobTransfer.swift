import Cluster
import ExactText

// With per-node stores, jobs are transferred from a runner's previous owner, the giver, to its new owner, the receiver.
// This file has each side's state, as a value without clock, disk or socket; `JobGiver` and `JobReceiver` do the I/O.
//
//   receiver                                   giver
//   release ------------------------------->   offers waiting jobs, each under an id that is used once
//   keeps them on disk, not runnable   <----
//   claim --------------------------------->   writes `moved` and forgets the job, in one transaction: the decision
//   makes them runnable, on disk       <----   or "not moved", which withdraws the offer for good
//   acknowledge --------------------------->   forgets that it moved them
//
// A job belongs only to the giver before the decision and only to the receiver after it, so it is runnable on at most
// one node. The giver keeps undecided offers in memory only, so a crash withdraws them. After a lost response either
// side retries: the receiver claims what it has staged (kept on disk), and the giver confirms what it has moved. Both
// are safe to repeat, because neither can stage a job again: the receiver stages only the offers in the response to a
// `release` that it has just sent, and ignores a transfer that it has already resolved.
//
// Retries keep the queue order: the receiver resolves staged jobs by position, and before it asks for further offers.

// MARK: The giver

/// The giver's state: its open offers and unacknowledged moves.
struct OutgoingTransfers: Sendable {
  /// A job as it was when it was offered. If it has changed since, this offer cannot move it.
  struct Offer: Hashable, Sendable {
    let job: JobID
    let runner: RunnerName
    let receiver: NodeName
    let status: JobStatus
    let attempt: Int
  }

  /// The response to a receiver's request for an offered job; unrelated to the claim of a runner.
  enum Claim: Hashable, Sendable {
    /// Write the decision if the job is still as it was offered, then call `decided`.
    case decide(Offer)
    /// The decision is being committed.
    case wait
    case moved
    /// The job was not moved, and never will be under this offer.
    case notMoved
  }

  private enum State {
    case open(Offer)
    case deciding(Offer)
    case moved(MovedJob)
  }

  private var states: [TransferID: State] = [:]
  /// The open offer of each job.
  private var open: [JobID: TransferID] = [:]
  /// For each moved job, its latest receiver and the number of its unacknowledged moves.
  private var receivers: [JobID: (receiver: NodeName, transfers: Int)] = [:]

  /// - Parameter moved: the unacknowledged moves found in the store at startup.
  init(moved: [MovedJob] = []) {
    for job in moved { track(job) }
  }

  /// Offers a job, replacing any open offer of it.
  mutating func offer(_ record: JobRecord, to receiver: NodeName, as id: TransferID) {
    precondition(states[id] == nil, "a transfer id was used for a second offer")
    let job = record.job
    if let former = open.updateValue(id, forKey: job.id) { states[former] = nil }
    states[id] = .open(
      Offer(job: job.id, runner: job.runner, receiver: receiver, status: record.status, attempt: record.attempt))
  }

  /// Handles the claim of a receiver that has staged the job on disk.
  mutating func claim(_ id: TransferID) -> Claim {
    switch states[id] {
    case .open(let offer):
      states[id] = .deciding(offer)
      open[offer.job] = nil
      return .decide(offer)
    case .deciding: return .wait
    case .moved: return .moved
    case nil: return .notMoved
    }
  }

  /// - Parameter isMoved: whether the decision is on disk; if not, nothing was written.
  mutating func decided(_ id: TransferID, isMoved: Bool) {
    guard case .deciding(let offer) = states.removeValue(forKey: id) else { return }
    if isMoved { track(MovedJob(transfer: id, job: offer.job, runner: offer.runner, receiver: offer.receiver)) }
  }

  private mutating func track(_ job: MovedJob) {
    states[job.transfer] = .moved(job)
    receivers[job.job] = (job.receiver, (receivers[job.job]?.transfers ?? 0) + 1)
  }

  /// Withdraws a runner's unclaimed offers after its owner has changed again.
  mutating func withdraw(_ runner: RunnerName) {
    for (id, state) in states {
      guard case .open(let offer) = state, offer.runner == runner else { continue }
      states[id] = nil
      open[offer.job] = nil
    }
  }

  /// Whether a job was moved under this id; `nil` while that is being written.
  func isMoved(_ id: TransferID) -> Bool? {
    switch states[id] {
    case .moved: true
    case .deciding: nil
    case .open, nil: false
    }
  }

  /// Filters the transfers that a receiver has acknowledged; changes nothing.
  /// - Returns: those that are recorded here as moved, whose records can now be deleted from the store.
  func acknowledged(_ ids: [TransferID]) -> [TransferID] { ids.filter { isMoved($0) == true } }

  /// Forgets moves whose records were deleted from the store.
  /// - Returns: the runners of their jobs.
  @discardableResult
  mutating func forget(_ ids: [TransferID]) -> Set<RunnerName> {
    var runners: Set<RunnerName> = []
    for id in ids {
      guard case .moved(let job) = states.removeValue(forKey: id), let known = receivers[job.job] else { continue }
      receivers[job.job] = known.transfers > 1 ? (known.receiver, known.transfers - 1) : nil
      runners.insert(job.runner)
    }
    return runners
  }

  /// Whether `moved` has any element.
  var hasMoved: Bool { !receivers.isEmpty }

  /// Returns the node to which a job was moved, until the move is acknowledged.
  func receiver(of job: JobID) -> NodeName? { receivers[job]?.receiver }

  /// The moves that receivers have not acknowledged yet.
  var moved: [MovedJob] {
    states.values.compactMap { if case .moved(let job) = $0 { job } else { nil } }
  }

  /// Whether a move of one of this runner's jobs is being committed or is unacknowledged.
  func isUnderWay(_ runner: RunnerName) -> Bool {
    states.values.contains {
      switch $0 {
      case .open: false
      case .deciding(let offer): offer.runner == runner
      case .moved(let job): job.runner == runner
      }
    }
  }
}

// MARK: The receiver

/// The receiver's state: the staged jobs that await their giver's decision.
struct IncomingTransfers: Sendable {
  private var staged: [TransferID: IncomingJob] = [:]
  /// The keys of `staged`, by runner and by job. No set is empty.
  private var byRunner: [RunnerName: Set<TransferID>] = [:]
  private var byJob: [JobID: Set<TransferID>] = [:]
  /// The transfers whose outcome is being committed.
  private var resolving: Set<TransferID> = []

  /// - Parameter jobs: the staged jobs found in the store at startup.
  init(_ jobs: [IncomingJob] = []) { keep(jobs) }

  /// Tracks jobs that have been staged on disk.
  mutating func keep(_ jobs: [IncomingJob]) {
    for var job in jobs {
      job.pieces = []
      remove(job.transfer)
      staged[job.transfer] = job
      byRunner[job.record.job.runner, default: []].insert(job.transfer)
      byJob[job.record.job.id, default: []].insert(job.transfer)
    }
  }

  private mutating func remove(_ id: TransferID) {
    guard let job = staged.removeValue(forKey: id)?.record.job else { return }
    byRunner.remove(id, at: job.runner)
    byJob.remove(id, at: job.id)
  }

  subscript(id: TransferID) -> IncomingJob? { staged[id] }

  /// Begins to resolve a transfer whose decision is known.
  /// - Returns: whether the caller must commit the outcome; `false` if that is in progress or done.
  mutating func beginResolving(_ id: TransferID) -> Bool { staged[id] != nil && resolving.insert(id).inserted }

  func isResolving(_ id: TransferID) -> Bool { resolving.contains(id) }

  /// - Parameter isWritten: whether the outcome was committed, so that the job is admitted or discarded.
  mutating func endResolving(_ id: TransferID, isWritten: Bool) {
    resolving.remove(id)
    if isWritten { remove(id) }
  }

  /// Returns the transfers still to be claimed from a giver, in queue order.
  /// - Parameter runner: restricts them to one runner's jobs.
  func unresolved(from giver: NodeName, of runner: RunnerName? = nil) -> [TransferID] {
    let ids = runner.map { Array(byRunner[$0] ?? []) } ?? Array(staged.keys)
    return inQueueOrder(ids.filter { staged[$0]!.giver == giver })
  }

  /// Sorts transfers by their jobs' positions, and leaves out those that are already resolved.
  func inQueueOrder(_ ids: [TransferID]) -> [TransferID] {
    func rank(_ job: IncomingJob) -> (Int64, String) { (job.record.position ?? .max, job.transfer.rawValue) }
    return ids.compactMap { staged[$0] }.sorted { rank($0) < rank($1) }.map(\.transfer)
  }

  /// The nodes whose decisions are outstanding.
  var givers: Set<NodeName> { Set(staged.values.map(\.giver)) }

  var count: Int { staged.count }

  /// Whether a job of this runner is staged.
  func contains(_ runner: RunnerName) -> Bool { byRunner[runner] != nil }

  var jobs: [Job] { staged.values.map(\.record.job) }

  /// The staged jobs of a runner.
  func records(of runner: RunnerName) -> [JobRecord] { byRunner[runner]?.map { staged[$0]!.record } ?? [] }

  /// Returns the node that offered a staged job.
  func giver(of job: JobID) -> NodeName? { byJob[job]?.first.map { staged[$0]!.giver } }
}

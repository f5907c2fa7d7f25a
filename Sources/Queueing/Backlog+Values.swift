import ExactText
import JobModel

// The values that a backlog takes and returns.

extension Backlog {
  /// A job that waits.
  package struct Ticket: Hashable, Sendable {
    package let id: JobID
    /// The runner that the job names; another runner of the queue may execute it.
    package let runner: RunnerName
    package let executor: ExecutorName
    /// Assigned by the store when the job was first enqueued; a requeued job keeps it.
    package let position: Int64
    package var timing: Rare<JobTiming> = .none
    /// The job's caller; the backlog keeps it only if there is a per-caller limit.
    package var caller: ExactText?
    /// The sites that must not take the job; `ReadyJobs` sets it.
    var avoided: Rare<AvoidedSites> = .none
    /// See `WaitingJob.runsAlone`.
    var runsAlone = false
    /// Set once the job has left the backlog together with others.
    package internal(set) var window: LeaseWindow?

    /// Whether nothing about the job depends on the moment of its start, and it may start again after a loss.
    package var mayJoinWindow: Bool {
      guard !runsAlone else { return false }
      guard let timing = timing.value else { return true }
      return timing.limit == nil && timing.startBefore == nil && timing.shape == nil && !timing.runsLast
        && !timing.features.contains(.files)
    }

    var closesRun: Bool { timing.value?.closesRun ?? false }
    var branch: Branch? { timing.value?.branch.value }
    /// The dependency whose failure fails a job that would wait for the retry of any other.
    var fatalDependency: JobID? { timing.value?.onFailure == .wait ? branch?.condition : nil }
    var priority: Int { timing.value?.priority ?? 0 }
    package var shape: JobShape? { timing.value?.shape }
    package var release: String? { timing.value?.release.value }
    var head: Head { Head(lane: Lane(self), position: position) }
    var needs: Needs { Needs(executor: executor, features: timing.value?.features ?? [], shape: shape, of: runner) }
    /// The jobs that must end before this one may start.
    package var dependencies: [JobID] { timing.value?.after ?? [] }
    /// Whether the store lists the job as blocked, so that no page of the backlog contains it (`JobTiming.isBlocked`).
    var isBlocked: Bool { timing.value?.isBlocked ?? false }

    /// The groups of jobs with which this one shares a limit.
    var limitGroups: [KeyedLimits.Group] {
      [timing.value?.limit.map { .named($0) }, caller.map { .caller($0) }].compactMap(\.self)
    }

    /// The ticket once its dependencies are met.
    package var withoutDependencies: Ticket {
      var (ticket, timing) = (self, timing.value)
      timing?.after = []
      ticket.timing = Rare(timing)
      return ticket
    }

    /// The ticket once the store has recorded that its dependencies are met.
    var pageable: Ticket {
      var (ticket, timing) = (self, timing.value)
      timing?.isBlocked = false
      ticket.timing = Rare(timing)
      return ticket
    }

    /// The ticket of a job whose start has been counted before.
    var withoutRate: Ticket {
      var (ticket, timing) = (self, timing.value)
      timing?.limit?.rate = nil
      ticket.timing = Rare(timing)
      return ticket
    }

    /// The ticket once its start time has come.
    var withoutDelay: Ticket {
      var (ticket, timing) = (self, timing.value)
      timing?.notBefore = nil
      ticket.timing = Rare(timing)
      return ticket
    }
  }

  /// A job that leaves the backlog for a runner.
  struct Start: Hashable, Sendable {
    let ticket: Ticket
    let runner: RunnerName
    /// The `Fetcher.number` of the remote worker that executes the job; `nil` if this node executes it.
    var fetcher: UInt64?
  }

  /// A remote worker that waits for jobs of a runner.
  package struct Fetcher: Hashable, Sendable {
    /// Identifies the worker's pending fetch call within the queue. Later calls have higher numbers.
    package internal(set) var number: UInt64
    package let runner: RunnerName
    /// The executors that the worker supports; `nil` for any.
    package let executors: Set<ExecutorName>?
    /// How many more jobs it takes.
    package var capacity: Int
    package var features: JobFeatures = []
    var site = WorkSite.owner
    var room = Room.withoutShape

    var abilities: Abilities { Abilities(executors: executors, features: features, room: room) }
  }

  /// What a job requires of the node or worker that executes it.
  package struct Needs: Hashable, Sendable {
    package let executor: ExecutorName
    package let features: JobFeatures
    package private(set) var shape: JobShape?
    /// The runner whose limits apply to the shape, if there is one.
    package private(set) var runner: RunnerName?

    package init(executor: ExecutorName, features: JobFeatures) {
      (self.executor, self.features) = (executor, features)
    }

    init(executor: ExecutorName, features: JobFeatures, shape: JobShape?, of runner: RunnerName) {
      self.init(executor: executor, features: features)
      if let shape { (self.shape, self.runner) = (shape, runner) }
    }

    package init(_ job: Job) {
      self.init(executor: job.executor, features: job.features, shape: job.options?.shape, of: job.runner)
    }

    package func hash(into hasher: inout Hasher) {
      hasher.combine(executor)
      hasher.combine(features)
      if let shape { hasher.combine(shape) }
    }
  }

  /// The jobs for which a node or worker has the labels and the free resources.
  package enum Room: Hashable, Sendable {
    case withoutShape
    case only(Set<Needs>)

    func holds(_ needs: Needs) -> Bool {
      if case .only(let all) = self { all.contains(needs) } else { needs.shape == nil }
    }
  }

  /// The first job of a lane. If it is only in the store, its position is a lower bound.
  struct Head: Hashable, Sendable {
    let lane: Lane
    let position: Int64

    var rank: (Int, Int64) { (-lane.priority, position) }
  }

  /// What a worker supports.
  struct Abilities: Hashable, Sendable {
    let executors: Set<ExecutorName>?
    let features: JobFeatures
    var room = Room.withoutShape

    func meet(_ needs: Needs) -> Bool {
      room.holds(needs) && features.isSuperset(of: needs.features) && executors?.contains(needs.executor) ?? true
    }
  }

  /// Identifies the transfer of a runner's jobs from a previous owner, the giver.
  package struct Transfer: Hashable, Sendable {
    package let runner: RunnerName
    package let giver: NodeName

    package init(runner: RunnerName, giver: NodeName) {
      self.runner = runner
      self.giver = giver
    }
  }

  /// The key of a sub-queue: tickets with the same needs, priority and bars share a lane.
  struct Lane: Hashable, Sendable {
    let needs: Needs
    let priority: Int
    let avoided: Rare<AvoidedSites>

    init(_ needs: Needs, priority: Int) { (self.needs, self.priority, avoided) = (needs, priority, .none) }
    init(_ ticket: Ticket) { (needs, priority, avoided) = (ticket.needs, ticket.priority, ticket.avoided) }
  }

  /// What a store knows of the unfinished jobs of runners, at one instant.
  package struct Snapshot: Sendable {
    package var waiting: [Ticket] = []
    /// Jobs that run, with the runner that each is for.
    package var running: [(id: JobID, runner: RunnerName)] = []
    /// The windows of those among them that share a slot.
    package var windows: [JobID: LeaseWindow] = [:]
    /// The runners for which `waiting` has only the jobs with the lowest positions.
    var truncated: Set<RunnerName> = []
    /// Whether jobs may have been queued anywhere in the backlog without this queue being told, as during an outage.
    var followsRecovery = false

    package init(
      waiting: [Ticket] = [], running: [(id: JobID, runner: RunnerName)] = [], truncated: Set<RunnerName> = [],
      followsRecovery: Bool = false
    ) {
      self.waiting = waiting
      self.running = running
      self.truncated = truncated
      self.followsRecovery = followsRecovery
    }
  }
}

extension Backlog.Fetcher {
  /// Describes the worker or the peer behind a request.
  package init(_ request: WorkRequest, by peer: NodeName?, room: Backlog.Room) {
    self.init(
      number: 0, runner: request.runner, executors: request.executors, capacity: request.limit,
      features: request.features, site: peer.map { .peer($0) } ?? .worker(request.worker), room: room)
  }
}

extension Backlog.Ticket {
  /// Creates the ticket of a queued job; `nil` for any other job.
  package init?(_ record: JobRecord) {
    guard record.status == .queued, let position = record.position else { return nil }
    self.init(
      id: record.job.id, runner: record.job.runner, executor: record.job.executor, position: position,
      timing: Rare(JobTiming(record.job.options, notBefore: record.notBefore, unmet: record.unmetDependencies)),
      caller: ExactText(record.job.callerID),
      runsAlone: record.attempt > 0 || record.job.options?.startsOnlyOnce == true)
  }

  /// Creates the ticket with which a running job would be requeued.
  package init(started record: JobRecord) {
    self.init(
      id: record.job.id, runner: record.job.runner, executor: record.job.executor, position: record.position ?? 0,
      timing: Rare(JobTiming(record.job.options, notBefore: nil, unmet: record.unmetDependencies)),
      caller: ExactText(record.job.callerID), runsAlone: true,
      window: record.isInWindow ? record.lease.map { LeaseWindow(containing: $0.number) } : nil)
  }

  package init(_ job: WaitingJob) {
    self.init(
      id: job.id, runner: job.runner, executor: job.executor, position: job.position, timing: job.timing,
      caller: ExactText(job.callerID), runsAlone: job.runsAlone)
  }

  /// Creates the ticket of a waiting job, without its delay if that is over at `now`.
  package init(_ job: WaitingJob, at now: Timestamp) {
    self.init(job)
    if let time = job.timing.value?.notBefore, time <= now { self = withoutDelay }
  }
}

import JobModel

/// The jobs that a queue's runners hold, and what has happened to jobs while snapshots of the store are being read.
struct StartedJobs: Sendable {
  /// A started job whose result is not committed yet.
  private struct Held {
    let runner: RunnerName
    let position: Int64
    var hasSlot = true
    var window: LeaseWindow?
    /// Whether `endDelay` was called while the job was held, so that its next attempt skips the backoff.
    var skipsDelay = false
  }

  /// What has happened since a snapshot read began.
  struct Reading {
    /// The jobs that were held at any time.
    var held: Set<JobID>
    /// The jobs whose delay was set or ended, or whose dependencies were met. Their tickets in the snapshot may be
    /// out of date.
    var rescheduled: Set<JobID> = []
  }

  private var held: [JobID: Held] = [:]
  /// How many jobs of each window still have its slot.
  private var windows: [LeaseWindow: Int] = [:]
  /// Jobs that were requeued while a runner still held their previous attempt.
  private var returning: [JobID: Backlog.Ticket] = [:]
  /// The snapshot reads in flight.
  private var readings: [Int: Reading] = [:]
  /// The latest token that `beginReading` returned.
  private var lastReading = 0

  var ids: Set<JobID> { Set(held.keys) }
  var isReading: Bool { !readings.isEmpty }

  func contains(_ id: JobID) -> Bool { held[id] != nil }
  func position(of id: JobID) -> Int64? { held[id]?.position }
  func holder(of id: JobID) -> RunnerName? { held[id]?.runner }
  func isInWindow(_ id: JobID) -> Bool { held[id]?.window != nil }
  func hasNextAttempt(_ id: JobID) -> Bool { returning[id] != nil }

  func usedSlots(of runner: RunnerName) -> Int {
    let windows = held.values.filter { $0.runner == runner && $0.hasSlot }.map(\.window)
    return windows.count { $0 == nil } + Set(windows.compactMap(\.self)).count
  }

  /// - Returns: whether the job takes a further slot.
  @discardableResult
  mutating func add(_ ticket: Backlog.Ticket, on runner: RunnerName) -> Bool {
    held[ticket.id] = Held(runner: runner, position: ticket.position, window: ticket.window)
    for reading in readings.keys { readings[reading]!.held.insert(ticket.id) }
    guard let window = ticket.window else { return true }
    windows[window, default: 0] += 1
    return windows[window] == 1
  }

  /// Returns the runner whose slot becomes free; `nil` if the job has none, or others of its window still have it.
  mutating func releaseSlot(of id: JobID) -> RunnerName? {
    guard let job = held[id], job.hasSlot else { return nil }
    held[id]!.hasSlot = false
    guard let window = job.window, let count = windows[window] else { return job.runner }
    windows[window] = count > 1 ? count - 1 : nil
    return count > 1 ? nil : job.runner
  }

  /// Forgets a job, and returns the ticket of its next attempt if there is one.
  mutating func remove(_ id: JobID) -> Backlog.Ticket? {
    let skipsDelay = held.removeValue(forKey: id)?.skipsDelay ?? false
    guard let ticket = returning.removeValue(forKey: id) else { return nil }
    noteRescheduled(id)
    return skipsDelay ? ticket.withoutDelay : ticket
  }

  // MARK: Next attempts

  mutating func setNextAttempt(_ ticket: Backlog.Ticket) { returning[ticket.id] = ticket }

  /// Returns whether the job had a next attempt.
  mutating func cancelNextAttempt(of id: JobID) -> Bool { returning.removeValue(forKey: id) != nil }

  mutating func endDelay(of id: JobID) {
    noteRescheduled(id)
    held[id]?.skipsDelay = true
  }

  // MARK: Snapshot reads

  mutating func beginReading() -> Int {
    lastReading += 1
    readings[lastReading] = Reading(held: ids)
    return lastReading
  }

  @discardableResult
  mutating func endReading(_ reading: Int) -> Reading { readings.removeValue(forKey: reading) ?? Reading(held: []) }

  mutating func noteRescheduled(_ id: JobID) {
    for reading in readings.keys { readings[reading]!.rescheduled.insert(id) }
  }

  /// Lets the reads in flight report a job as running elsewhere, although it was held.
  mutating func noteElsewhere(_ id: JobID) {
    for reading in readings.keys { readings[reading]!.held.remove(id) }
  }
}

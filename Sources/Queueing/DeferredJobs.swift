import JobModel

/// The jobs of a backlog that wait for a start time, for other jobs or for their run.
struct DeferredJobs: Sendable {
  typealias Ticket = Backlog.Ticket

  /// Delayed jobs that are not due yet.
  private(set) var delayed: [JobID: Ticket] = [:]
  /// Jobs that wait for dependencies, and those among them that `takeDependent` has not returned yet.
  private(set) var dependent: [JobID: Ticket] = [:]
  private var newlyDependent: [Ticket] = []
  /// How many jobs of each runner are in `dependent`.
  private(set) var dependentCounts: [RunnerName: Int] = [:]

  /// Jobs that would be ready, but whose run may not proceed.
  var withheld: [JobID: Ticket] = [:]

  var count: Int { delayed.count + dependent.count + withheld.count }

  func contains(_ id: JobID) -> Bool { delayed[id] != nil || dependent[id] != nil || withheld[id] != nil }

  func position(of id: JobID) -> Int64? { (delayed[id] ?? dependent[id] ?? withheld[id])?.position }

  /// Sets a job aside if it is delayed or has dependencies, and returns whether it did.
  mutating func setAside(_ ticket: Ticket) -> Bool {
    guard let timing = ticket.timing.value else { return false }
    if !timing.after.isEmpty {
      addUnwatched(ticket)
      watch(ticket.id)
    } else if timing.notBefore != nil {
      delayed[ticket.id] = ticket
    } else {
      return false
    }
    return true
  }

  /// Sets aside a job with dependencies that `takeDependent` is not to return.
  mutating func addUnwatched(_ ticket: Ticket) {
    if dependent.updateValue(ticket, forKey: ticket.id) == nil { dependentCounts[ticket.runner, default: 0] += 1 }
  }

  /// Makes `takeDependent` return a job, if it is set aside with dependencies.
  mutating func watch(_ id: JobID) { if let ticket = dependent[id] { newlyDependent.append(ticket) } }

  /// Removes and returns a job that waits for dependencies.
  mutating func removeDependent(_ id: JobID) -> Ticket? {
    guard let ticket = dependent.removeValue(forKey: id) else { return nil }
    let count = dependentCounts[ticket.runner]! - 1
    dependentCounts[ticket.runner] = count == 0 ? nil : count
    return ticket
  }

  /// Returns the jobs with dependencies that were set aside since the last call.
  mutating func takeDependent() -> [Ticket] {
    defer { newlyDependent = [] }
    return newlyDependent
  }

  /// Removes a job whose dependencies are met, and returns its ticket without them.
  mutating func admit(_ id: JobID) -> Ticket? { removeDependent(id)?.withoutDependencies }

  /// Ends a job's delay. Removes and returns the job, unless it still has unmet dependencies.
  mutating func endDelay(_ id: JobID) -> Ticket? {
    guard let ticket = (delayed.removeValue(forKey: id) ?? dependent[id])?.withoutDelay else { return nil }
    if dependent[id] == nil { return ticket }
    dependent[id] = ticket
    return nil
  }

  /// Removes the evictable delayed jobs beyond the `count` that are due first, and returns them.
  mutating func evictDelayed(keeping count: Int, where isEvictable: (Ticket) -> Bool) -> [Ticket] {
    let byTime = delayed.values.filter(isEvictable).sorted { $0.timing.value!.notBefore! < $1.timing.value!.notBefore! }
    let evicted = Array(byTime.dropFirst(count))
    for ticket in evicted { delayed[ticket.id] = nil }
    return evicted
  }

  /// Removes a job and returns whether it was present.
  mutating func remove(_ id: JobID) -> Bool {
    delayed.removeValue(forKey: id) != nil || removeDependent(id) != nil || withheld.removeValue(forKey: id) != nil
  }
}

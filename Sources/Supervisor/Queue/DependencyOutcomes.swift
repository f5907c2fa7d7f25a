import HeapModule

/// The outcomes of dependencies that a queue has yet to store, in the order in which their jobs would start. One job's
/// end may decide about very many others, so they are taken a batch at a time.
struct DependencyOutcomes {
  /// A job at its place in the queue. A job that was stopped and retried has another place, so an outcome from before
  /// does not apply to it.
  struct Place: Hashable, Comparable {
    let id: JobID
    let priority: Int
    let position: Int64

    init(_ ticket: Backlog.Ticket) { (id, priority, position) = (ticket.id, ticket.priority, ticket.position) }

    static func < (a: Place, b: Place) -> Bool { (b.priority, a.position) < (a.priority, b.position) }
  }

  private var outcomes: [Place: JobDependencies.Outcome] = [:]
  private var order = Heap<Place>()

  var isEmpty: Bool { order.isEmpty }

  /// Adds a job's outcome, which replaces an earlier one.
  mutating func add(_ outcome: JobDependencies.Outcome, of ticket: Backlog.Ticket) {
    let place = Place(ticket)
    if outcomes.updateValue(outcome, forKey: place) == nil { order.insert(place) }
  }

  /// Removes and returns up to `count` outcomes: highest priority first, then lowest position.
  mutating func take(_ count: Int) -> [(place: Place, outcome: JobDependencies.Outcome)] {
    // Frees the storage, which may be large.
    defer { if isEmpty { self = Self() } }
    return (0..<min(count, order.count)).map { _ in
      let place = order.removeMin()
      return (place, outcomes.removeValue(forKey: place)!)
    }
  }
}

import DequeModule
import HeapModule
import JobModel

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

  /// The outcomes that admit or fail a job, and those that an examination waits for.
  private var decisive: [Place: JobDependencies.Outcome] = [:]
  private var order = Heap<Place>()
  /// The jobs that keep waiting. No start waits for these writes, so they come last.
  private var partlyMet = Deque<Place>()
  /// Those of `partlyMet` that no decisive outcome has replaced.
  private var stillPartlyMet: Set<Place> = []

  /// The batch that was taken last, until `finishBatch`.
  private var batch: [Place] = []

  var isEmpty: Bool { order.isEmpty && stillPartlyMet.isEmpty }

  /// Whether an outcome of this job is being stored, or waits for that and is not `partlyMet`.
  func isPending(for ticket: Backlog.Ticket) -> Bool { decisive[Place(ticket)] != nil || batch.contains(Place(ticket)) }

  /// Adds a job's outcome, which replaces an earlier one.
  mutating func add(_ outcome: JobDependencies.Outcome, of ticket: Backlog.Ticket) {
    let place = Place(ticket)
    if case .partlyMet = outcome {
      if stillPartlyMet.insert(place).inserted { partlyMet.append(place) }
    } else {
      // The watch of a job may have found more than an examination that began before it.
      if case .narrowed = outcome, decisive[place] != nil { return }
      stillPartlyMet.remove(place)
      if decisive.updateValue(outcome, forKey: place) == nil { order.insert(place) }
    }
  }

  /// Removes and returns up to `count` outcomes: decisive ones by priority and position, then partial ones.
  mutating func take(_ count: Int) -> [(place: Place, outcome: JobDependencies.Outcome)] {
    var taken: [(place: Place, outcome: JobDependencies.Outcome)] = []
    while taken.count < count, let place = order.popMin() {
      taken.append((place, decisive.removeValue(forKey: place)!))
    }
    while taken.count < count, let place = partlyMet.popFirst() {
      if stillPartlyMet.remove(place) != nil { taken.append((place, .partlyMet(place.id))) }
    }
    // Frees the storage, which may be large.
    if isEmpty { self = Self() }
    batch = taken.map(\.place)
    return taken
  }

  /// Records that the batch is stored.
  mutating func finishBatch() { batch = [] }
}

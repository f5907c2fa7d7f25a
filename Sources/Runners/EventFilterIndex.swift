import ExactText

/// Numbered event filters, indexed so that an event is compared only with those that name its job, caller or runner,
/// and with those that name none of these.
struct EventFilterIndex: Sendable {
  private enum Key: Hashable, Sendable {
    case job(JobID)
    case caller(ExactText)
    case runner(RunnerName)
    case any
  }

  private var filters: [UInt64: EventFilter] = [:]
  private var numbers: [Key: Set<UInt64>] = [:]

  mutating func add(_ filter: EventFilter, as number: UInt64) {
    filters[number] = filter
    for key in Self.keys(of: filter) { numbers[key, default: []].insert(number) }
  }

  mutating func remove(_ number: UInt64) {
    guard let filter = filters.removeValue(forKey: number) else { return }
    for key in Self.keys(of: filter) { numbers.remove(number, at: key) }
  }

  /// Returns the numbers of the filters that match an event, each once.
  func matching(_ event: LoggedEvent) -> [UInt64] {
    let keys: [Key] = [.job(event.job), .caller(ExactText(event.callerID)), .runner(event.runner), .any]
    return keys.flatMap { numbers[$0] ?? [] }.filter { filters[$0]!.matches(event) }
  }

  /// Returns the keys of a filter's most selective field.
  private static func keys(of filter: EventFilter) -> [Key] {
    if let job = filter.job { return [.job(job)] }
    if let caller = filter.callerID { return [.caller(ExactText(caller))] }
    return filter.runners?.map(Key.runner) ?? [.any]
  }
}

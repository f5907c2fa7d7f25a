import HeapModule

/// The active suspicions, scheduled by their next event.
struct Suspicions: Sendable {
  enum Event: Hashable {
    /// Ping the suspect again with this probe number. If it is `nil`, the caller takes a new number and registers it
    /// with `expect`.
    case ping(MemberName, ProbeNumber?)
    /// The suspicion timed out: the member has failed.
    case fail(MemberName)
  }

  /// A heap element. It is stale if the suspicion ended or was rescheduled.
  private struct Due: Comparable {
    let time: Duration
    let name: MemberName
    static func < (a: Due, b: Due) -> Bool { (a.time, a.name) < (b.time, b.name) }
  }

  private var byName: [MemberName: Suspicion] = [:]
  private var dueEvents = Heap<Due>()
  /// The probe number of each suspect's final pings.
  private var numbers: [MemberName: ProbeNumber] = [:]
  private var suspectsByProbe: [ProbeNumber: MemberName] = [:]

  /// A lower bound on the time of the next event.
  var nextEvent: Duration? { dueEvents.min?.time }

  mutating func begin(_ suspicion: Suspicion, of name: MemberName) {
    byName[name] = suspicion
    dueEvents.insert(Due(time: suspicion.nextEvent, name: name))
  }

  mutating func end(of name: MemberName) {
    byName[name] = nil
    if let number = numbers.removeValue(forKey: name) { suspectsByProbe[number] = nil }
    if byName.isEmpty { dueEvents = Heap() }
  }

  /// - Returns: whether the confirmation counted and should be gossiped.
  mutating func confirm(_ name: MemberName, by accuser: MemberName, at now: Duration) -> Bool {
    guard byName[name]?.confirm(by: accuser, at: now) == true else { return false }
    dueEvents.insert(Due(time: byName[name]!.nextEvent, name: name))
    return true
  }

  /// Removes and returns the next event that is due.
  mutating func next(at now: Duration) -> Event? {
    while let due = dueEvents.min, due.time <= now {
      dueEvents.removeMin()
      guard byName[due.name]?.nextEvent == due.time else { continue }
      guard byName[due.name]!.hasPendingPing else {
        end(of: due.name)
        return .fail(due.name)
      }
      byName[due.name]!.ping()
      dueEvents.insert(Due(time: byName[due.name]!.nextEvent, name: due.name))
      return .ping(due.name, numbers[due.name])
    }
    return nil
  }

  /// Registers the probe number with which the suspect is pinged.
  mutating func expect(_ number: ProbeNumber, from name: MemberName) {
    numbers[name] = number
    suspectsByProbe[number] = name
  }

  /// - Returns: whether the number belongs to a suspect's ping, in which case its deadline is extended.
  mutating func answered(_ number: ProbeNumber, at now: Duration) -> Bool {
    guard let name = suspectsByProbe.removeValue(forKey: number) else { return false }
    numbers[name] = nil
    byName[name]?.reprieve(at: now)
    if let time = byName[name]?.nextEvent { dueEvents.insert(Due(time: time, name: name)) }
    return true
  }

  /// Extends all deadlines by a local pause, during which no refutation could be read, and at least until `time`.
  mutating func postpone(by pause: Duration, atLeastUntil time: Duration) {
    for name in byName.keys { byName[name]!.postpone(by: pause, atLeastUntil: time) }
    dueEvents = Heap(byName.map { Due(time: $1.nextEvent, name: $0) })
  }
}

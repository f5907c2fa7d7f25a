import HashTreeCollections

/// The local view of all known members, including this one.
struct MemberTable: Sendable {
  /// The local member's name.
  private let name: MemberName
  /// A persistent tree, whose copies share storage, so that the tables of ten thousand simulated members fit in memory.
  private var entries: TreeDictionary<MemberName, Member> = [:]
  /// The alive and suspected peers.
  private var order = ProbeOrder()
  /// The members that failed or left, in the order in which this member learned of it.
  private(set) var gone: [MemberName] = []
  /// A hash of each member's name, incarnation, profile and state. It treats suspected members as alive.
  private(set) var digest: UInt64 = 0
  /// Grows with every change of a member.
  private(set) var revision: UInt64 = 0

  init(me: Member) {
    name = me.name
    set(me)
  }

  // MARK: Queries

  subscript(name: MemberName) -> Member? { entries[name] }
  var me: Member { entries[name]! }
  /// All members, sorted by name.
  var all: [Member] { entries.values.sorted { $0.name < $1.name } }
  var count: Int { entries.count }
  /// The alive and suspected peers, in no particular order.
  var presentOthers: [MemberName] { order.names }
  /// The number of alive and suspected members, including this one.
  var presentCount: Int { order.names.count + 1 }

  /// Returns members that failed after `time`. Checks only the last 64 entries of `gone`, as a partition can add
  /// thousands.
  func failed(since time: Duration) -> [MemberName] {
    gone.suffix(64).filter { entries[$0]!.state == .failed && entries[$0]!.since > time }
  }

  // MARK: Changes

  mutating func set(me: Member) { set(me) }

  /// Applies an update about a peer. The peer must be unknown, or the update must override its known state.
  /// - Parameter reapAfter: how long departed members are kept.
  /// - Returns: the member as it is known now.
  mutating func apply(
    _ update: MemberUpdate, at now: Duration, reapAfter: Duration, using generator: inout SeededGenerator
  ) -> Member {
    let known = entries[update.name]
    let before = known ?? update.aliveMember(since: now)
    var member = before
    member.incarnation = update.incarnation
    member.state = update.state
    // Only the member itself creates a new incarnation, so the profile is its own, whichever peer passed it on.
    if update.incarnation > before.incarnation { member.profile = update.profile }
    if update.state != before.state {
      // Backdate the change by the update's age. The exception is an age of `reapAfter` or more for a member that was
      // present until now: it would be reaped at once, so it would never be sent the update and could not refute it.
      let age = Duration.seconds(Int64(update.age))
      member.since = before.isPresent && age >= reapAfter ? now : now - age
    }
    set(member)
    if known == nil { order.insert(update.name, using: &generator) }
    if before.isPresent && !member.isPresent {
      order.remove(update.name)
      gone.append(update.name)
    } else if !before.isPresent && member.isPresent {
      gone.removeAll { $0 == update.name }
      order.insert(update.name, using: &generator)
    }
    return member
  }

  /// Forgets a member that is gone.
  mutating func forget(_ name: MemberName) {
    gone.removeAll { $0 == name }
    remove(name)
  }

  /// Removes the members that departed before `time`.
  /// - Returns: their names.
  mutating func reap(before time: Duration, except isKept: (MemberName) -> Bool = { _ in false }) -> [MemberName] {
    let old = gone.filter { entries[$0]!.since < time && !isKept($0) }
    guard !old.isEmpty else { return [] }
    let names = Set(old)
    gone.removeAll(where: names.contains)
    for name in old { remove(name) }
    return old
  }

  /// Returns the next member to probe, or `nil` if there are no peers.
  mutating func takeProbeTarget(using generator: inout SeededGenerator) -> MemberName? { order.take(using: &generator) }

  /// See `SWIM.copyMembers`.
  mutating func copyMembers(from other: MemberTable, using generator: inout SeededGenerator) {
    entries = other.entries
    digest = other.digest
    revision += 1
    order = other.order
    if other.name != name {
      order.remove(name)
      order.insert(other.name, using: &generator)
    }
    order.shuffle(using: &generator)
  }

  private mutating func set(_ member: Member) {
    if let known = entries[member.name] { digest &-= Self.hash(known) }
    digest &+= Self.hash(member)
    entries[member.name] = member
    revision += 1
  }

  private mutating func remove(_ name: MemberName) {
    if let known = entries.removeValue(forKey: name) { digest &-= Self.hash(known) }
    revision += 1
  }

  private static func hash(_ member: Member) -> UInt64 {
    var hash = StableHash()
    hash.add(member.name.rawValue.utf8)
    // 0xFF never occurs in UTF-8, so it ends the name.
    hash.add([0xFF, member.isPresent ? 0 : member.state.rawValue])
    withUnsafeBytes(of: member.incarnation.rawValue.bigEndian) { hash.add($0) }
    member.profile.add(to: &hash)
    return hash.value
  }
}

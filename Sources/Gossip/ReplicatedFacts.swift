import ExactText

/// The replicated state other than the member table: the claims, which say who owns which runner, and the records.
struct ReplicatedFacts: Sendable {
  private(set) var claims = FactMap<RunnerClaim> { $0.overrides($1) }
  /// When each claim that is a tombstone was removed. Claims have no date, so they expire by the monotonic clock.
  private var removedAt: [ExactText: Duration] = [:]
  private(set) var records: RecordMap
  private(set) var oldRemovals: OldRemovals

  init(rules: RecordRules) {
    records = RecordMap(rules: rules)
    oldRemovals = OldRemovals(rules: rules)
  }

  var digest: UInt64 { claims.digest &+ records.digest }

  /// Returns all claims, with `age` set on the removed ones.
  func agedClaims(at now: Duration) -> [RunnerClaim] {
    claims.all.map { claim in
      var claim = claim
      if let time = removedAt[claim.subject] { claim.age = UInt32(clamping: (now - time).components.seconds) }
      return claim
    }
  }

  mutating func apply(_ claim: RunnerClaim, _ context: inout ProtocolContext) {
    if context.rejectsCounters(claim.epoch, claim.revision, of: "runner \(claim.runner)", by: claim.owner) { return }
    if claims[claim.subject] == nil && context.settings.isTooOldToLearn(age: claim.age) { return }
    // The age differs between members, so it must stay out of the digest.
    var stored = claim
    stored.age = 0
    guard claims.merge(stored) else { return }
    removedAt[claim.subject] = claim.state == .removed ? context.now - .seconds(Int64(claim.age)) : nil
    context.noteChange()
    context.rebroadcast(claim)
    context.emit(.claimed(stored))
  }

  /// - Returns: whether the record is new, or wins over the one that was known.
  mutating func apply(_ record: Record, _ context: inout ProtocolContext) -> Bool {
    if context.rejectsCounters(record.version, of: "record \(record.name)", by: record.author) { return false }
    if record.kind == .forgottenMember, !record.isRemoved {
      // The incarnation in its body is a counter as well.
      guard let incarnation = record.forgottenIncarnation,
        !context.rejectsCounters(
          incarnation.rawValue, of: "member \(record.name) to be forgotten", by: record.author)
      else { return false }
    }
    if records.isOldRemoval(record, at: context.date) {
      guard oldRemovals.add(record, over: records[record.subject]) else { return false }
      records.remove(record.subject)
      context.emit(.recorded(record))
      return true
    }
    guard !oldRemovals.overrides(record), records.merge(record, date: context.date) else { return false }
    oldRemovals.remove(record.subject)
    context.noteChange()
    context.rebroadcast(record)
    context.emit(.recorded(record))
    return true
  }

  /// Restores a record from disk without gossiping it. Peers already have it or get it by push-pull.
  /// - Returns: whether the record was stored.
  mutating func restore(_ record: Record, date: UInt64) -> Bool { records.merge(record, date: date) }

  /// Drops expired claims and records.
  mutating func reap(_ context: ProtocolContext) {
    for (runner, time) in removedAt where time < context.now - context.settings.reapAfter {
      claims.remove(runner)
      removedAt[runner] = nil
    }
    for record in records.reap(date: context.date) where records.isOldRemoval(record, at: context.date) {
      _ = oldRemovals.add(record, over: nil)
    }
    oldRemovals.trim()
  }
}

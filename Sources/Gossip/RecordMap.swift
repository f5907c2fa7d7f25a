/// The winning record for each subject, within the quota and the lifetime of its kind.
public struct RecordMap: Sendable {
  /// The maximum number of records per kind, so that a flooding member cannot exhaust memory. It is well above the
  /// limits that the modules which define the kinds set for their records.
  public static let maximumOfKind = 32_768
  /// The maximum number of records of all unknown kinds together. They do not count against known kinds.
  public static let maximumOfUnknownKinds = 4096
  /// Old removals are kept while their kind has at most this many records, which leaves room for new ones.
  package static let maximumWithOldRemovals = maximumOfKind / 2

  private var entries: FactMap<Record>
  private var counts: [RecordKind: Int] = [:]
  private var liveCounts: [RecordKind: Int] = [:]
  private var countOfUnknownKinds = 0
  /// The lowest version that each kind with a cutoff accepts.
  package private(set) var cutoffs: [RecordKind: UInt64] = [:]
  private let rules: RecordRules
  /// An order-independent hash of the records; 0 if there are none.
  var digest: UInt64 { entries.digest }

  /// Creates an empty map that resolves conflicts and expires records by `rules`.
  public init(rules: RecordRules = RecordRules()) {
    self.rules = rules
    entries = FactMap { $0 != $1 && rules[$0.kind].overrides($0, $1) }
  }

  /// The winning record for a subject, which may be a tombstone.
  public subscript(subject: Record.Subject) -> Record? { entries[subject] }

  /// All records, including tombstones, sorted by kind and name.
  public var all: [Record] { entries.all }

  /// Returns the records of one kind, including tombstones, sorted by name.
  public func all(of kind: RecordKind) -> [Record] {
    entries.winners.values.filter { $0.kind == kind }.sorted { $0.name < $1.name }
  }

  /// The number of records of one kind, including tombstones.
  package func count(of kind: RecordKind) -> Int { counts[kind, default: 0] }

  /// The number of records of one kind that are not tombstones.
  package func liveCount(of kind: RecordKind) -> Int { liveCounts[kind, default: 0] }

  /// Whether `merge` would store a record that has not expired, after `added` other new ones.
  package func accepts(_ record: Record, after added: Int = 0) -> Bool {
    entries[record.subject].map { rules.prefers(record, to: $0) } ?? (room(for: record.kind) > added)
  }

  /// Stores a record if it overrides the stored one, or is new and within the limit of its kind.
  /// - Parameter date: the current time, in milliseconds since 1970. Records that have expired by then are ignored.
  /// - Returns: whether the record was stored.
  public mutating func merge(_ record: Record, date: UInt64) -> Bool {
    guard !hasExpired(record, at: date), !isCutOff(record) else { return false }
    let known = entries[record.subject]
    if known == nil {
      guard room(for: record.kind) > 0 else { return false }
      adjustCount(of: record.kind, by: 1)
    }
    guard entries.merge(record) else { return false }
    if known?.isRemoved == false { liveCounts[record.kind, default: 0] -= 1 }
    if !record.isRemoved { liveCounts[record.kind, default: 0] += 1 }
    if let kind = record.cutKind, rules[kind].acceptsCutoff {
      cutoffs[kind] = record.version
      for old in entries.winners.values.filter(isCutOff) { remove(old.subject) }
    }
    return true
  }

  package func isCutOff(_ record: Record) -> Bool { record.version < cutoffs[record.kind] ?? 0 }

  /// Returns the cutoff that drops the older half of a kind's tombstones; `nil` while they leave enough room.
  /// - Parameter latest: bounds the cutoff, so that it spares the records that are still on their way.
  package func dueCutoff(of kind: RecordKind, notAfter latest: UInt64) -> UInt64? {
    guard count(of: kind) - liveCount(of: kind) > Self.maximumWithOldRemovals else { return nil }
    let versions = entries.winners.values.filter { $0.kind == kind && $0.isRemoved }.map(\.version).sorted()
    return versions[0] < latest ? min(versions[versions.count / 2] + 1, latest) : nil
  }

  /// The kinds that have used 90% of their quota, with their counts.
  package var crowdedKinds: [RecordKind: Int] { counts.filter { $0.value * 10 >= Self.maximumOfKind * 9 } }

  /// Drops the records that have expired by `date`, in milliseconds since 1970.
  /// - Parameter keepingNewest: if all records of a kind have expired, keeps the newest of them, so that the map still
  ///   shows that records of this kind once existed.
  /// - Returns: the dropped records.
  @discardableResult
  public mutating func reap(date: UInt64, keepingNewest: Bool = false) -> [Record] {
    reap(date: date, keepingNewest: keepingNewest, keepingRemovals: false)
  }

  /// - Parameter keepingRemovals: keeps the newest old removals, within `maximumWithOldRemovals`.
  @discardableResult
  package mutating func reap(date: UInt64, keepingNewest: Bool, keepingRemovals: Bool) -> [Record] {
    var expired = entries.winners.values.filter { hasExpired($0, at: date) }
    if keepingRemovals {
      let removals = Dictionary(grouping: expired.filter { isOldRemoval($0, at: date) }, by: \.kind)
      expired.removeAll { isOldRemoval($0, at: date) }
      for (kind, records) in removals where count(of: kind) > Self.maximumWithOldRemovals {
        let oldestFirst = records.sorted { ($0.version, $0.subject) < ($1.version, $1.subject) }
        expired += oldestFirst.prefix(count(of: kind) - Self.maximumWithOldRemovals)
      }
    }
    if keepingNewest {
      for (kind, records) in Dictionary(grouping: expired, by: \.kind) where records.count == counts[kind] {
        let newest = records.max { $1.isNewer(than: $0) }
        expired.removeAll { $0 == newest }
      }
    }
    for record in expired { remove(record.subject) }
    return expired
  }

  /// Drops the record of a subject without leaving a tombstone, so that any record of it can be merged again.
  public mutating func remove(_ subject: Record.Subject) {
    if entries[subject] != nil { adjustCount(of: subject.kind, by: -1) }
    if entries[subject]?.isRemoved == false { liveCounts[subject.kind, default: 0] -= 1 }
    entries.remove(subject)
  }

  /// Whether a record is an expired tombstone of a kind that remembers removals.
  package func isOldRemoval(_ record: Record, at date: UInt64) -> Bool {
    record.isRemoved && rules[record.kind].remembersRemovals && hasExpired(record, at: date)
  }

  private func hasExpired(_ record: Record, at date: UInt64) -> Bool {
    rules[record.kind].droppedAt(record).map { $0 <= date } ?? false
  }

  private func room(for kind: RecordKind) -> Int {
    rules.knows(kind) ? Self.maximumOfKind - count(of: kind) : Self.maximumOfUnknownKinds - countOfUnknownKinds
  }

  private mutating func adjustCount(of kind: RecordKind, by change: Int) {
    counts[kind, default: 0] += change
    if !rules.knows(kind) { countOfUnknownKinds += change }
  }
}

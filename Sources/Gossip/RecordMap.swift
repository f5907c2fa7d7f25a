/// The winning record for each subject. Nodes with the same records have the same digest.
public struct RecordMap: Sendable {
  /// The maximum number of records per kind, so that a flooding member cannot exhaust memory. It is well above the
  /// kinds' own limits.
  public static let maximumOfKind = 32_768
  /// The maximum number of records of all unknown kinds together. They do not count against known kinds.
  public static let maximumOfUnknownKinds = 4096

  private var entries: [Record.Subject: Record] = [:]
  private var counts: [RecordKind: Int] = [:]
  private var unknown = 0
  private let rules: RecordRules
  /// An order-independent hash of the records; 0 if there are none.
  private(set) var digest: UInt64 = 0

  /// Creates an empty map that resolves conflicts and expires records by `rules`.
  public init(rules: RecordRules = RecordRules()) { self.rules = rules }

  /// The winning record for a subject, which may be a tombstone.
  public subscript(subject: Record.Subject) -> Record? { entries[subject] }

  /// All records, including tombstones, sorted by kind and name.
  public var all: [Record] { entries.values.sorted { $0.subject < $1.subject } }

  /// Returns the records of one kind, including tombstones, sorted by name.
  public func all(of kind: RecordKind) -> [Record] { all.filter { $0.kind == kind } }

  /// Stores a record if it overrides the stored one, or is new and within the limit of its kind.
  /// - Parameter date: the current time, in milliseconds since 1970. Records that have expired by then are ignored.
  /// - Returns: whether the record was stored.
  public mutating func merge(_ record: Record, date: UInt64) -> Bool {
    let rule = rules[record.kind]
    if let end = rule.forgottenFrom(record), end <= date { return false }
    if let known = entries[record.subject] {
      guard known != record, rule.overrides(record, known) else { return false }
      digest &-= Self.hash(known)
    } else {
      let isKnown = rules.knows(record.kind)
      guard isKnown ? counts[record.kind, default: 0] < Self.maximumOfKind : unknown < Self.maximumOfUnknownKinds else {
        return false
      }
      counts[record.kind, default: 0] += 1
      if !isKnown { unknown += 1 }
    }
    entries[record.subject] = record
    digest &+= Self.hash(record)
    return true
  }

  /// Drops the records that have expired by `date`, in milliseconds since 1970.
  /// - Parameter keepingTrace: keeps the newest record of a kind that would become empty, as evidence that the kind was
  ///   in use.
  /// - Returns: the dropped records.
  @discardableResult
  public mutating func reap(date: UInt64, keepingTrace: Bool = false) -> [Record] {
    var over = entries.values.filter { record in
      rules[record.kind].forgottenFrom(record).map { $0 <= date } ?? false
    }
    if keepingTrace {
      for (kind, records) in Dictionary(grouping: over, by: \.kind) where records.count == counts[kind] {
        let newest = records.max { $1.isNewer(than: $0) }
        over.removeAll { $0 == newest }
      }
    }
    for record in over { remove(record.subject) }
    return over
  }

  /// Drops the record of a subject without leaving a tombstone, so that any record of it can be merged again.
  public mutating func remove(_ subject: Record.Subject) {
    guard let record = entries.removeValue(forKey: subject) else { return }
    counts[record.kind]! -= 1
    if !rules.knows(record.kind) { unknown -= 1 }
    digest &-= Self.hash(record)
  }

  private static func hash(_ record: Record) -> UInt64 {
    var writer = ByteWriter()
    record.encode(into: &writer)
    var hash = StableHash()
    hash.add(writer.bytes)
    return hash.value
  }
}

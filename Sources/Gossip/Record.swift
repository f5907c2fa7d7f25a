import ExactText

// Records are small facts that every node keeps, such as an API key or a forgotten member. The module that defines a
// kind gives it its meaning and its conflict rule (`RecordRule`); gossip only replicates and stores it.

/// The type tag of a record. Unknown kinds, from later program versions, are replicated too.
public struct RecordKind: RawRepresentable, Hashable, Sendable {
  public let rawValue: UInt8
  public init(rawValue: UInt8) { self.rawValue = rawValue }
}

/// One version of a small cluster-wide fact. Among records with the same kind and name, every node picks the same
/// winner regardless of arrival order.
public struct Record: Hashable, Sendable {
  /// Longest name, in bytes.
  public static let maximumNameBytes = 128
  /// Longest body that travels in a packet, in bytes.
  public static let maximumBodyBytes = 1024
  /// Longest body, in bytes. A record above `maximumBodyBytes` is large: it travels by peer link.
  package static let maximumLargeBodyBytes = 1 << 20

  /// Determines the body's format and the `RecordRule` that applies.
  public let kind: RecordKind
  /// Identifies the record within its kind; 1 to 128 bytes.
  public let name: ExactText
  /// Grows with each change. It is at least the time of the change, in milliseconds since 1970, so that a record
  /// written after its predecessors expired still overrides stale copies of them.
  public let version: UInt64
  /// The node that wrote this version.
  public let author: MemberName
  /// Whether this is a tombstone, which is kept so that an older version cannot restore the fact.
  public let isRemoved: Bool
  /// At most 1 MiB, in a form that the kind defines.
  public let body: [UInt8]
  /// Identifies this version of a large record; `nil` if the record is not large.
  package private(set) var largeID: String?

  /// Creates a record without publishing it.
  /// - Precondition: the name has 1 to 128 bytes and the body at most 1 MiB.
  public init(
    kind: RecordKind, name: ExactText, version: UInt64, author: MemberName, isRemoved: Bool = false, body: [UInt8]
  ) {
    precondition((1...Self.maximumNameBytes).contains(name.rawValue.utf8.count), "a record name is empty or too long")
    precondition(body.count <= Self.maximumLargeBodyBytes, "a record body exceeds 1 MiB")
    self.kind = kind
    self.name = name
    self.version = version
    self.author = author
    self.isRemoved = isRemoved
    self.body = body
    guard body.count > Self.maximumBodyBytes else { return }
    var hash = StableHash()
    hash.add(Self.encoded([self]))
    largeID = "\(version)-\(String(hash.value, radix: 16))"
  }

  /// What a record is about: of two records with the same subject one wins.
  public struct Subject: Hashable, Comparable, Sendable {
    /// The record's kind, which is the namespace of `name`.
    public let kind: RecordKind
    /// The record's name, compared byte by byte.
    public let name: ExactText

    /// Creates the key for looking up or changing a record.
    public init(kind: RecordKind, name: ExactText) {
      self.kind = kind
      self.name = name
    }

    public static func < (a: Subject, b: Subject) -> Bool {
      a.kind == b.kind ? a.name < b.name : a.kind.rawValue < b.kind.rawValue
    }
  }

  /// The key that all versions of this record share.
  public var subject: Subject { Subject(kind: kind, name: name) }

  /// The default conflict rule: the higher version wins; ties go to a removal, then the greater body, then the greater
  /// author. The order must be total, or two nodes could disagree forever.
  public func isNewer(than other: Record) -> Bool {
    if version != other.version { return version > other.version }
    if isRemoved != other.isRemoved { return isRemoved }
    if body != other.body { return other.body.lexicographicallyPrecedes(body) }
    return other.author < author
  }
}

/// The conflict resolution and expiry policy of one kind of record.
public struct RecordRule: Sendable {
  /// Whether the first of two different records about one subject wins. Of any two exactly one must win, at all nodes.
  let overrides: @Sendable (Record, Record) -> Bool
  /// When the record expires, in milliseconds since 1970; `nil` for never. Must be the same at all nodes.
  let droppedAt: @Sendable (Record) -> UInt64?
  /// Whether an expired tombstone still overrides older records; see `OldRemovals`.
  package var remembersRemovals = false
  /// Whether cutoffs apply to the kind; see `RecordKind.cutoff`.
  package var acceptsCutoff = false

  /// Creates a rule. Both closures must give the same results at all nodes.
  /// - Parameters:
  ///   - overrides: whether the first record wins over the second; must be a total order.
  ///   - droppedAt: when a record expires, in milliseconds since 1970; `nil` for never.
  public init(
    overrides: @escaping @Sendable (Record, Record) -> Bool = { $0.isNewer(than: $1) },
    droppedAt: @escaping @Sendable (Record) -> UInt64? = { _ in nil }
  ) {
    self.overrides = overrides
    self.droppedAt = droppedAt
  }
}

/// The rules of all kinds that this program knows.
public struct RecordRules: Sendable {
  private var rules: [RecordKind: RecordRule]
  private let defaultRule = RecordRule()

  /// Combines the given rules with those of gossip's built-in kinds.
  /// - Parameter rules: the rules of the kinds that other modules define.
  public init(_ rules: [RecordKind: RecordRule] = [:]) {
    self.rules = rules
    for kind in [RecordKind.forgottenMember, .isolatedMember] { self.rules[kind] = .aboutMember }
    for kind in [RecordKind.protocolFloor, .cutoff] { self.rules[kind] = RecordRule() }
  }

  subscript(kind: RecordKind) -> RecordRule { rules[kind] ?? defaultRule }

  /// Whether `record` would replace `other`, which has the same subject or is absent.
  package func prefers(_ record: Record, to other: Record?) -> Bool {
    other.map { record != $0 && self[record.kind].overrides(record, $0) } ?? true
  }

  /// Whether a rule is registered for the kind.
  func knows(_ kind: RecordKind) -> Bool { rules[kind] != nil }
}

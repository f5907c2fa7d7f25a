import ExactText

/// The members of a JSON object, in the order in which they were written.
///
/// Keys are compared by their bytes (RFC 8259, section 8.3), without Unicode normalization.
///
/// Lookup is linear: requests have few members, and even a large parsed object gets only a few lookups. An index is
/// built only when a large object is mutated or compared.
public struct JSONObject: Hashable, Sendable, ExpressibleByDictionaryLiteral {
  /// Up to this many members a search from the start is as fast as an index.
  static let largestWithoutIndex = 16

  /// The key-value pairs in insertion order.
  public private(set) var members: [(key: String, value: JSON)]
  /// The position of each key in `members`; built lazily.
  private var index: [ExactText: Int]?

  /// Creates an empty object.
  public init() { members = [] }

  /// Creates an object that keeps the given order.
  /// - Precondition: no key occurs twice. Only debug builds check this; in others, a lookup finds the first one.
  public init(members: [(key: String, value: JSON)]) {
    self.init(distinct: members)
    assert(Set(members.lazy.map { ExactText($0.key) }).count == members.count, "a key occurs twice")
  }

  /// Creates an object without checking for duplicate keys, which the parser has already rejected.
  init(distinct members: [(key: String, value: JSON)]) { self.members = members }

  public init(dictionaryLiteral elements: (String, JSON)...) {
    self.init(members: elements.map { (key: $0, value: $1) })
  }

  /// Whether the object has no members.
  @inlinable public var isEmpty: Bool { members.isEmpty }
  /// The number of members, including those with a null value.
  @inlinable public var count: Int { members.count }
  /// The member names in insertion order.
  @inlinable public var keys: [String] { members.map(\.key) }

  /// A member's value. A new one is appended; setting `nil` removes it.
  public subscript(key: String) -> JSON? {
    get { position(of: key).map { members[$0].value } }
    set {
      if index == nil, members.count > Self.largestWithoutIndex { buildIndex() }
      switch (position(of: key), newValue) {
      case (let position?, let value?): members[position].value = value
      case (let position?, nil):
        members.remove(at: position)
        if index != nil { buildIndex() }
      case (nil, let value?):
        members.append((key, value))
        index?[ExactText(key)] = members.count - 1
      case (nil, nil): break
      }
    }
  }

  private func position(of key: String) -> Int? {
    if let index { return index[ExactText(key)] }
    for position in members.indices where members[position].key.isExactly(key) { return position }
    return nil
  }

  private mutating func buildIndex() {
    index = Dictionary(
      zip(members.lazy.map { ExactText($0.key) }, members.indices), uniquingKeysWith: { first, _ in first })
  }

  /// Objects are equal whatever the order of their members.
  public static func == (a: JSONObject, b: JSONObject) -> Bool {
    guard a.members.count == b.members.count else { return false }
    var b = b
    if b.index == nil, b.members.count > largestWithoutIndex { b.buildIndex() }
    return a.members.allSatisfy { b[$0.key] == $0.value }
  }

  public func hash(into hasher: inout Hasher) {
    var sum = 0
    for (key, value) in members {
      var member = Hasher()
      key.hashExactly(into: &member)
      member.combine(value)
      sum ^= member.finalize()
    }
    hasher.combine(sum)
  }
}

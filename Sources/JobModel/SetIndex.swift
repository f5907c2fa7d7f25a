extension Dictionary {
  /// Removes an element from the set of a key, and the key too if its set is then empty.
  package mutating func remove<Member>(_ member: Member, at key: Key) where Value == Set<Member> {
    self[key]?.remove(member)
    if self[key]?.isEmpty == true { self[key] = nil }
  }
}

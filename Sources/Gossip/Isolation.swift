import ExactText

// A member is isolated when UDP works, so that peers see it as alive, but no peer link can be established. The member
// reports this itself in a record, because gossip still reaches its peers. The record expires after 96 hours; a member
// that is still isolated publishes it again.

extension RecordKind {
  /// A member to which no other member can open a peer link. The record has the member's name and an empty body.
  public static let isolatedMember = RecordKind(rawValue: 3)
}

extension SWIM {
  /// Returns the subject of a member's isolation record.
  public static func isolationSubject(of name: MemberName) -> Record.Subject {
    Record.Subject(kind: .isolatedMember, name: ExactText(name.rawValue))
  }

  /// The members, possibly including this one, that report that no peer can call them.
  public var isolated: Set<MemberName> {
    guard records.liveCount(of: .isolatedMember) > 0 else { return [] }
    return Set(members.map(\.name).filter { records[Self.isolationSubject(of: $0)]?.isRemoved == false })
  }
}

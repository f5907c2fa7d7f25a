import ExactText

// An operator can remove a failed or departed member before `reapAfter` elapses. The removal is a record, so it reaches
// all members, including offline ones when they return. Members then ignore updates about the removed member up to its
// last incarnation. It can still rejoin: on seeing the record it raises its incarnation.

extension RecordKind {
  /// A member that is to be forgotten. The record has the member's name; its body is the member's last incarnation, in
  /// eight bytes.
  package static let forgottenMember = RecordKind(rawValue: 1)
}

extension RecordRule {
  /// Expires a record about a member 96 hours after it was written: `reapAfter` (72 hours) plus a margin. A record's
  /// version serves as its date, in milliseconds since 1970.
  static let aboutMember = RecordRule(droppedAt: { $0.version + 96 * 3_600_000 })
}

extension Record {
  /// The incarnation up to which a member is to be forgotten; `nil` for other records.
  var forgottenIncarnation: Incarnation? {
    guard kind == .forgottenMember, !isRemoved else { return nil }
    var reader = ByteReader(body)
    guard let value = try? reader.counter(), reader.isAtEnd else { return nil }
    return Incarnation(value)
  }
}

extension RecordMap {
  /// The incarnation up to which updates about a member are out of date, if an operator had it forgotten.
  func forgottenIncarnation(of name: MemberName) -> Incarnation? {
    self[Record.Subject(kind: .forgottenMember, name: ExactText(name.rawValue))]?.forgottenIncarnation
  }
}

extension SWIM {
  /// The record that makes all members forget another.
  /// - Returns: its subject and its body; `nil` when the member is not known, or is present.
  public func makeForgetRecord(_ name: MemberName) -> (subject: Record.Subject, body: [UInt8])? {
    guard let member = self[name], !member.isPresent else { return nil }
    var writer = ByteWriter()
    writer.add(member.incarnation.rawValue)
    return (Record.Subject(kind: .forgottenMember, name: ExactText(name.rawValue)), writer.bytes)
  }
}

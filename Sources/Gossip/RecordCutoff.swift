import ExactText

// A cutoff stands for all removals of one kind before a time, so that their tombstones can go although a member may still
// return with the removed records. Every record of that kind with a lower version is dropped and refused.

extension RecordKind {
  /// Named by the number of the kind that it cuts. Its own version is the cutoff, so the default rule keeps the latest.
  package static let cutoff = RecordKind(rawValue: 9)
}

extension Record {
  package init(cutting kind: RecordKind, before version: UInt64, by author: MemberName) {
    self.init(kind: .cutoff, name: ExactText("\(kind.rawValue)"), version: version, author: author, body: [])
  }

  /// The kind that a cutoff applies to; `nil` for any other record.
  package var cutKind: RecordKind? { kind == .cutoff ? UInt8(name.rawValue).map(RecordKind.init) : nil }

  /// Puts cutoffs first, because they make the room that the other records may need.
  package static func inMergeOrder(_ records: [Record]) -> [Record] {
    records.filter { $0.kind == .cutoff } + records.filter { $0.kind != .cutoff }
  }
}

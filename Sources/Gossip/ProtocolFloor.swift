import ExactText

// Once a node has used a feature that an older protocol would misread, a permanent record says so, and members stop
// offering that protocol. Each version has its own record, so no conflict can lower the floor.

extension RecordKind {
  /// The name is the lowest protocol version that the cluster accepts; the body is empty.
  package static let protocolFloor = RecordKind(rawValue: 8)
}

extension Record.Subject {
  /// The subject of the record that excludes protocols below `version`.
  package static func protocolFloor(_ version: UInt8) -> Self {
    Self(kind: .protocolFloor, name: ExactText(String(version)))
  }
}

extension Record {
  /// Returns the protocol versions that a member may still offer once it knows this record.
  package func narrowing(_ protocols: ClosedRange<UInt8>) -> ClosedRange<UInt8> {
    guard kind == .protocolFloor, !isRemoved, let floor = UInt8(name.rawValue), protocols.contains(floor) else {
      return protocols
    }
    return floor...protocols.upperBound
  }
}

extension Sequence<Record> {
  /// The lowest protocol version that understands these records and the data beside them; 0 for any.
  package var protocolFloor: UInt8 {
    filter { $0.kind == .protocolFloor && !$0.isRemoved }.compactMap { UInt8($0.name.rawValue) }.max() ?? 0
  }
}

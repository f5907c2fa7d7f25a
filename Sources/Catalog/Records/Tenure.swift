import Cluster
import ExactText
import Gossip
import JobModel

/// Since when the name of a template or runner has stood for the present one. A key that is limited to the name has a
/// right to it only if the key is younger.
///
/// It is a record of its own, which edits never touch and older nodes only pass on. Without one, all keys qualify. The
/// times are milliseconds since 1970, but each writer raises its time past those that it knows, so clocks order only
/// concurrent changes.
package struct Tenure: Hashable, Sendable {
  package internal(set) var start: Int64 = 0
  /// When the runner was removed, until its name is registered again; otherwise 0.
  package internal(set) var vacatedAt: Int64 = 0
  /// Grows with each deletion of a template. Its runs carry it.
  package internal(set) var generation: Int64 = 0
  /// When the record expires; `nil` for never.
  var droppedAt: UInt64?

  static let rule = RecordRule(droppedAt: { Tenure($0).droppedAt })

  package static func subject(of name: TemplateName) -> Record.Subject {
    Record.Subject(kind: .templateTenure, name: ExactText(name.rawValue))
  }

  package static func subject(of name: RunnerName) -> Record.Subject {
    Record.Subject(kind: .runnerTenure, name: ExactText(name.rawValue))
  }

  /// A tombstone counts too. A body that cannot be read excludes the keys that are older than the record.
  package init(_ record: Record?) {
    guard let record else { return }
    if let stored = try? Tenure(wireBytes: record.body) {
      self = stored
    } else {
      start = Int64(clamping: record.version)
    }
  }

  package func admits(keyCreatedAt time: Int64) -> Bool { time > start }
}

extension Tenure: WireValue {
  package func encode(into writer: inout WireWriter) {
    for time in [start, vacatedAt, generation] { writer.addInteger(time) }
    writer.add(droppedAt)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    start = try reader.integer()
    vacatedAt = try reader.integer()
    generation = try reader.integer()
    droppedAt = try reader.value(UInt64?.self)
  }
}

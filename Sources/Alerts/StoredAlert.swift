import ExactText
import Gossip
import JSONRPC
import Registry
import Webhooks

/// The replicated record of what one webhook is told about one matter. Its author sends the pending message.
///
/// Events and notices are two kinds of record, because nodes of 0.3.0 repeat an event whose own record is missing.
struct StoredAlert: Sendable {
  enum Content: Sendable {
    /// `pending` is `nil` once the message is delivered or given up.
    case event(occurrence: Int64, pending: Alert?)
    case notice(ProblemNotice)

    func body(for webhook: String) -> [UInt8] {
      var object: JSONObject = ["webhook": .string(webhook)]
      switch self {
      case .event(let occurrence, let pending):
        object["occurrence"] = .int(occurrence)
        object["id"] = pending.map { JSON.string($0.id) }
        object["data"] = pending?.data
      case .notice(let notice):
        object["witness"] = .string(notice.witness.rawValue)
        object["pending"] = .bool(notice.isPending)
        object["data"] = notice.alert.data
      }
      return JSON.object(object).serialized()
    }
  }

  let record: Record
  let webhook: String
  let content: Content

  init?(_ record: Record) {
    guard !record.isRemoved, let json = try? JSON.parse(record.body), let webhook = json["webhook"]?.stringValue
    else { return nil }
    if record.kind == .alert {
      guard let occurrence = json["occurrence"]?.integerValue else { return nil }
      let pending = json["id"]?.stringValue.map { Alert(id: $0, data: json["data"] ?? .null) }
      content = .event(occurrence: occurrence, pending: pending)
    } else {
      guard let witness = json["witness"]?.stringValue, let data = json["data"]?.objectValue else { return nil }
      let isPending = json["pending"]?.boolValue == true
      content = .notice(ProblemNotice(witness: MemberName(witness), isPending: isPending, data: data))
    }
    (self.record, self.webhook) = (record, webhook)
  }

  var notice: ProblemNotice? { if case .notice(let notice) = content { notice } else { nil } }

  var pending: Alert? {
    switch content {
    case .event(_, let pending): pending
    case .notice(let notice): notice.isPending ? notice.alert : nil
    }
  }

  /// What remains once the pending message is delivered. A resolution leaves nothing.
  var delivered: Content? {
    switch content {
    case .event(let occurrence, _): return .event(occurrence: occurrence, pending: nil)
    case .notice(var notice):
      notice.isPending = false
      return notice.isResolved ? nil : .notice(notice)
    }
  }

  /// The body of its removal, which tells a returning node whose announcement has ended.
  var tombstone: [UInt8] { Array((notice?.id ?? "").utf8) }

  /// The failed member that a notice or a pending event is about.
  var absentee: MemberName? {
    if let notice { return notice.kind == .nodeDown ? MemberName(notice.subject) : nil }
    return pending?.data["node"]?.stringValue.map { MemberName($0) }
  }

  /// The problem that a notice, or a pending event about a schedule, announces.
  var problem: (kind: Problem.Kind, subject: String)? {
    if let notice { return (notice.kind, notice.subject) }
    guard let data = pending?.data, data["event"]?.stringValue == Alert.Kind.scheduleFailing.rawValue else {
      return nil
    }
    return (.scheduleFailing, data["schedule"]?.stringValue ?? "")
  }

  /// For a notice, the record of the event that can announce its problem.
  var eventKey: Record.Subject? {
    guard let notice, let kind = AlertEvent.kinds[notice.kind] else { return nil }
    return Self.key(.alert, webhook, kind.rawValue, notice.subject)
  }

  /// Names a record by a hash, because the names together can exceed the length of a record's name.
  static func key(_ kind: RecordKind, _ names: String...) -> Record.Subject {
    Record.Subject(kind: kind, name: hash(names))
  }

  /// FNV-1a.
  static func hash(_ names: [String]) -> ExactText {
    let bytes = names.joined(separator: "\n").utf8
    let hash = bytes.reduce(0xCBF2_9CE4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    return ExactText(String(hash, radix: 16))
  }
}

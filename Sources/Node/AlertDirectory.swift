import ExactText
import Gossip
import JSONRPC
import Synchronization
import Webhooks

/// The replicated alerts: one record for each webhook, kind of alert, and schedule or node.
final class AlertDirectory: Sendable {
  struct Entry: Sendable {
    let webhook: String
    /// See `AlertCondition.occurrence`.
    let occurrence: Int64
    /// The message; `nil` once it is delivered or given up.
    var pending: Alert?

    var body: [UInt8] {
      var object: JSONObject = ["webhook": .string(webhook), "occurrence": .int(occurrence)]
      if let pending {
        object["id"] = .string(pending.id)
        object["data"] = pending.data
      }
      return JSON.object(object).serialized()
    }
  }

  static let kind = RecordKind.alert
  private let state = Mutex<[ExactText: (entry: Entry, record: Record)]>([:])
  private let noticeState = Mutex<[ExactText: (notice: ProblemNotice, record: Record)]>([:])
  private let displaced = Mutex<[(notice: ProblemNotice, record: Record)]>([])

  /// The notices of problems by record name.
  var notices: [ExactText: (notice: ProblemNotice, record: Record)] { noticeState.withLock { $0 } }

  /// The entries by record name.
  var all: [ExactText: (entry: Entry, record: Record)] { state.withLock { $0 } }

  /// Returns, once, the open notices that another opening of the same problem has overwritten.
  func takeDisplaced() -> [(notice: ProblemNotice, record: Record)] {
    displaced.withLock { list in
      defer { list = [] }
      return list
    }
  }

  /// Applies an alert's record. Ignores records of other kinds.
  func learn(_ record: Record) {
    if record.kind == .problemNotice {
      let new = ProblemNotice(record)
      if let new, let old = notices[record.name], !old.notice.isResolved, old.notice.problemID != new.problemID {
        displaced.withLock { $0.append(old) }
      }
      noticeState.withLock { notices in notices[record.name] = new.map { ($0, record) } }
    }
    guard record.kind == Self.kind else { return }
    guard !record.isRemoved, let json = try? JSON.parse(record.body), let webhook = json["webhook"]?.stringValue,
      let occurrence = json["occurrence"]?.integerValue
    else { return state.withLock { $0[record.name] = nil } }
    let pending = json["id"]?.stringValue.map { Alert(id: $0, data: json["data"] ?? .null) }
    state.withLock { $0[record.name] = (Entry(webhook: webhook, occurrence: occurrence, pending: pending), record) }
  }
}

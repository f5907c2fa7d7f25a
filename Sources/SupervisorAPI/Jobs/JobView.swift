import ExactText
import JSONRPC
import Supervisor

/// A field of a job in a list, by its name in JSON.
enum ListedField: String, CaseIterable {
  case id
  case callerID = "caller_id"
  case contextID = "context_id"
  case payload, runner, executor, timeout
  case environment = "env_vars"
  case createdAt = "created_at"
  case updatedAt = "updated_at"
  case status, attempt
  case startedAt = "started_at"
  case completedAt = "completed_at"
  case notBefore = "not_before"
  case result
  case command, after, always, run
  case notRun = "not_run"
  case arraySize = "array_size"
  case skipped, unused

  /// They qualify the status, and so come with it.
  static let skipMarks: [ListedField] = [.skipped, .unused]

  /// The fields of the views. The others are written only on request.
  static let standard = allCases.filter {
    ![ListedField.command, .after, .always, .run, .notRun, .arraySize].contains($0)
  }

  /// The fields of the schema `Job` in the API contract, `openrpc.json`, in the order in which they are written.
  static let contract: [ListedField] = [
    .id, .callerID, .contextID, .payload, .runner, .executor, .timeout, .environment, .createdAt, .updatedAt,
  ]

  /// The part of the record that the store must load for this field.
  fileprivate var part: JobParts {
    switch self {
    case .payload: .payload
    case .environment: .environment
    case .result: .result
    case .command: .payloadStart
    case .notRun: .error
    default: []
    }
  }

  /// Whether the field has no size limit of its own. All other fields together stay below 2 KiB.
  fileprivate var mayBeLarge: Bool { !part.isEmpty || self == .callerID || self == .contextID || self == .after }
}

/// The fields that a list shows for each job. Payload, variables and result may be megabytes.
struct JobView: Sendable {
  fileprivate let fields: [ListedField]
  /// What the response calls this view.
  var name = "fields"

  /// All but payload, variables and result.
  static let summary = JobView(fields: ListedField.standard.filter(\.part.isEmpty), name: "summary")
  static let full = JobView(fields: ListedField.standard, name: "full")

  /// The parts of each record that the store must load.
  var parts: JobParts { fields.reduce(into: []) { $0.formUnion($1.part) } }

  /// `writeShortened` keeps fields of up to this many bytes.
  private static let smallBytes = 256

  /// Appends a job.
  func write(_ record: JobRecord, into bytes: inout [UInt8]) { write(record, into: &bytes) { _, _ in false } }

  /// Appends a job without its large fields, and lists their names in an extra field, `omitted`.
  func writeShortened(_ record: JobRecord, into bytes: inout [UInt8]) {
    var omitted: [JSON] = []
    write(record, into: &bytes) { field, size in
      guard field.mayBeLarge, size > Self.smallBytes else { return false }
      omitted.append(.string(field.rawValue))
      return true
    }
    // Reopen the object by removing its closing brace.
    bytes.removeLast()
    bytes.append(contentsOf: #","omitted":"#.utf8)
    JSON.array(omitted).write(into: &bytes)
    bytes.append(UInt8(ascii: "}"))
  }

  /// - Parameter omits: whether to leave out a field, given its encoded size in bytes.
  private func write(_ record: JobRecord, into bytes: inout [UInt8], omits: (ListedField, Int) -> Bool) {
    var separator = UInt8(ascii: "{")
    for field in fields {
      guard let value = JSON.job(record, field) else { continue }
      let start = bytes.count
      bytes.append(separator)
      bytes.append(UInt8(ascii: "\""))
      bytes.append(contentsOf: field.rawValue.utf8)
      bytes.append(contentsOf: #"":"#.utf8)
      value.write(into: &bytes)
      if omits(field, bytes.count - start) {
        bytes.removeSubrange(start...)
      } else {
        separator = UInt8(ascii: ",")
      }
    }
    bytes.append(UInt8(ascii: "}"))
  }
}

extension Params {
  /// Parses the mutually exclusive parameters `view` and `fields`.
  func jobView() throws(JSONRPCError) -> JobView {
    guard optional("fields") != nil else {
      switch try optionalString("view").map({ ExactText($0) }) {
      case nil, "summary"?: return .summary
      case "full"?: return .full
      default: throw invalid("view", expected: "\"summary\" or \"full\"")
      }
    }
    guard optional("view") == nil else { throw invalid("fields", expected: "no fields beside view") }
    var wanted = Set(try choices("fields", \ListedField.rawValue) ?? [])
    if wanted.contains(.status) { wanted.formUnion(ListedField.skipMarks) }
    // The id is always included.
    return JobView(fields: ListedField.allCases.filter { $0 == .id || wanted.contains($0) })
  }
}

import JSON
import JobModel

extension JobStatus {
  /// The value stored in the `status` column. The partial indexes of both schemas depend on these numbers.
  public var number: Int64 {
    switch self {
    case .created: 0
    case .queued: 1
    case .running: 2
    case .completed: 3
    case .failed: 4
    case .timeout: 5
    }
  }

  /// Decodes the `status` column. A status that only a newer node knows maps to `failed`, so this node leaves the job
  /// alone.
  public init(number: Int64) { self = Self.allCases.first { $0.number == number } ?? .failed }
}

/// The columns of a job record, and codecs for the values that need encoding.
public enum JobColumns {
  /// The number of columns in `list`, which is also the index of the first extra column of a query.
  public static let count = 32
  /// The indexes in `list` of `JobAttachments.columnNames`.
  static let attachmentIndexes = 25..<32
  /// `JobAttachments.columnNames` as an SQL list.
  package static let attachments = JobAttachments.columnNames.joined(separator: ", ")
  /// SQL for the raw value of a job's `JobFeatures`.
  package static let features = """
    CAST(CASE WHEN args IS NULL THEN 0 ELSE \(JobFeatures.arguments.rawValue) END
      + CASE WHEN coalesce(stdin, inputs, artifacts, input_from) IS NULL THEN 0 ELSE \(JobFeatures.files.rawValue) END
      + CASE WHEN secret_env IS NULL THEN 0 ELSE \(JobFeatures.secrets.rawValue) END
      + CASE WHEN attempt = 0 THEN 0 ELSE \(hasStartedFlag) END AS BIGINT)
    """
  /// Set in `features` for a job that has started before.
  static let hasStartedFlag: Int64 = 256

  /// SQL for `JobRecord.isUnused`. No index serves it, so a store counts with it only once it has had such a job.
  package static let isUnused = """
    (status = 3 AND started_at IS NULL AND coalesce(options, '') LIKE '% item_from=%' \
    AND options NOT LIKE '% item_from=1,%')
    """

  /// The length in characters above which a job's history loses its oldest lines.
  public static let maximumHistory = 16_384
  /// Roughly how many characters are trimmed at a time from a history that exceeds `maximumHistory`.
  public static let historyTrim = 4096

  /// Returns the SQL list of the columns that `JobRecord.init(_:environment:)` reads. It excludes the output.
  /// - Parameters:
  ///   - parts: the large columns to fetch; the others are selected as NULL.
  ///   - table: the name of the jobs table in the query, including the trailing dot.
  ///   - bytes: the database's binary type.
  public static func list(_ parts: JobParts = .all, table: String = "", bytes: String) -> String {
    // For each binary column, the member of `parts` that requests it; those with `[]` are always fetched.
    let binaryColumns: [String: JobParts] = [
      "caller_id": [], "context_id": [], "payload": .payload, "environment": .environment, "result": .result,
    ]
    let attached = JobAttachments.columnNames.map {
      parts.contains(.payload) ? ", \(table)\($0)" : ", CAST(NULL AS TEXT) AS \($0)"
    }
    return [
      "id", "runner", "executor", "caller_id", "context_id", "payload", "timeout", "environment", "status", "attempt",
      "created_at", "updated_at", "started_at", "completed_at", "result", "pid", "start_ticks", "boot_id",
      "queue_order", "seq", "not_before", "options", "lease", "unmet", "interruptions",
    ].map { name in
      guard let part = binaryColumns[name] else { return table + name }
      return
        "CAST(\(parts.isSuperset(of: part) ? table + name : excerpt(of: name, parts, table: table) ?? "NULL") AS \(bytes)) AS \(name)"
    }.joined(separator: ", ") + attached.joined()
  }

  /// Returns SQL for the part of a large column that `parts` requests in place of the whole; `nil` if there is none.
  package static func excerpt(of column: String, _ parts: JobParts, table: String) -> String? {
    if parts.contains(.payloadStart), column == "payload" {
      return "substr(\(table)payload, 1, \(JobParts.payloadStartBytes))"
    }
    guard parts.contains(.error), column == "result" else { return nil }
    return "CASE WHEN \(table)status > \(JobStatus.completed.number) THEN \(table)result END"
  }

  /// Returns the cursor that continues a listing after this row's job.
  public static func cursor(_ row: some StoredRow) -> String {
    // Columns 10 and 19 of `list` are `created_at` and `seq`.
    JobCursor(createdAt: Timestamp(milliseconds: row.time(10)!), seq: row.int(19)!).text
  }

  /// The environment of a job as one value, a JSON object; `nil` when it is empty.
  public static func encode(_ environment: [VariableName: String]) -> [UInt8]? {
    if environment.isEmpty { return nil }
    return JSON.object(JSONObject(members: environment.map { (key: $0.key.rawValue, value: .string($0.value)) }))
      .serialized()
  }

  /// Decodes the `environment` column written by `encode`.
  /// - Throws: `JSONParseError` if the column is not valid JSON.
  public static func environment(_ row: some StoredRow) throws -> [VariableName: String] {
    guard let bytes = row.data(7) else { return [:] }
    let members = try JSON.parse(bytes).objectValue?.members ?? []
    return Dictionary(
      uniqueKeysWithValues: members.map { (VariableName(trusted: $0.key), $0.value.stringValue ?? "") })
  }
}

extension ExportPosition {
  /// Returns the columns by which jobs are sorted in the phase of an export (`part`) that this position is in.
  /// - Throws: `invalidCursor` if the position comes from another kind of store.
  public func columns() throws(JobStoreError) -> [String] {
    // `place` holds the last exported job's value for each of these columns, or nothing at the start of a part.
    // `seq` breaks ties: a transferred job may share its position with a local one.
    let columns = [part == .queuedOrRunning ? "queue_order" : "created_at", "seq"]
    guard place.isEmpty || place.count == columns.count else { throw .invalidCursor("\(self)") }
    return columns
  }
}

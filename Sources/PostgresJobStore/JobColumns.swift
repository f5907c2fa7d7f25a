import JobModel
import JobStoreSupport

extension JobColumns {
  /// All record columns, qualified with the table alias `j`.
  static let all = list(.all)
  static func list(_ parts: JobParts) -> String { list(parts, table: "j.", bytes: "BYTEA") }

  static func record(_ row: QueryResult.Row) -> JobRecord {
    JobRecord(row, environment: (try? environment(row)) ?? [:])
  }

  /// One array for each of `JobAttachments.columnNames`. They are empty if no job needs them; `unnest` pads with NULL.
  static func attachments(of jobs: [Job]) -> [Parameter] {
    if jobs.allSatisfy({ $0.features.isEmpty }) { return noAttachments }
    let rows = jobs.map(\.attachmentColumns)
    return JobAttachments.columnNames.indices.map { index in .texts(rows.map { $0?[index] }) }
  }

  private static let noAttachments = JobAttachments.columnNames.map { _ in Parameter.texts([]) }

  /// Returns the standard output to store: NULL only if it equals the result or `output` is `nil`.
  static func stdout(_ output: JobOutput?, _ result: JobResult?) -> [UInt8]? {
    if case .success? = result { return output?.storedStdout(result: result) }
    return output?.stdout
  }

  /// Returns a new record with the position and timestamps that the database assigned.
  ///
  /// `row` is what the INSERT of `StepStatements` returned for the job.
  static func created(_ record: JobRecord, _ row: QueryResult.Row) -> JobRecord {
    func time(_ column: Int) -> Timestamp? { row.time(column).map(Timestamp.init(milliseconds:)) }
    return JobRecord(
      job: record.job, status: record.status, attempt: record.attempt, createdAt: time(2)!, updatedAt: time(3)!,
      startedAt: time(4), completedAt: time(5), result: record.result, process: record.process, position: row.int(1),
      notBefore: record.notBefore, unmetDependencies: record.unmetDependencies)
  }
}

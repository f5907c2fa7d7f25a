/// A job's status and timestamps, without payload and result.
public struct JobSummary: Hashable, Sendable {
  /// The job that is summarized.
  public let id: JobID
  /// The runner that the job names.
  public let runner: RunnerName
  /// The current stage of its life cycle.
  public let status: JobStatus
  /// When the job was first recorded.
  public let createdAt: Timestamp
  /// When the latest attempt started; `nil` before the first and while requeued.
  public let startedAt: Timestamp?
  /// When the job reached its final status, successful or not.
  public let completedAt: Timestamp?
}

extension JobSummary {
  /// Extracts the summary from a full record.
  public init(_ record: JobRecord) {
    id = record.job.id
    runner = record.job.runner
    status = record.status
    createdAt = record.createdAt
    startedAt = record.startedAt
    completedAt = record.completedAt
  }
}

/// The total size of one caller's waiting jobs.
public struct CallerLoad: Hashable, Sendable {
  /// The number of created or queued jobs.
  public var jobs: Int
  /// The total size of their payloads.
  public var bytes: Int

  /// Creates a load from a job count and payload bytes.
  public init(jobs: Int, bytes: Int) {
    self.jobs = jobs
    self.bytes = bytes
  }

  package static func + (a: CallerLoad, b: CallerLoad) -> CallerLoad {
    CallerLoad(jobs: a.jobs + b.jobs, bytes: a.bytes + b.bytes)
  }
}

/// A job with its history, its location and the reason why it waits.
public struct JobDetails: Hashable, Sendable {
  /// The job and its current state.
  public let record: JobRecord
  /// Its events, oldest first.
  public let history: [JobEvent]
  /// The node that has it.
  public let node: NodeName
  /// Why it is not running, in words; `nil` when it is, or has ended.
  public let waiting: String?

  package init(record: JobRecord, history: [JobEvent], node: NodeName, waiting: String?) {
    (self.record, self.history, self.node, self.waiting) = (record, history, node, waiting)
  }
}

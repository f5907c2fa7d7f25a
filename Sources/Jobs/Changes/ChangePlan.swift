/// What a stop, retry or deletion of several jobs covers, in which order, and what it leaves out.
package struct ChangePlan: Sendable {
  package struct Entry: Sendable {
    package let id: JobID
    /// Both are `nil` if the job could not be looked up.
    package var runner: RunnerName?
    package var status: JobStatus?
    /// The entries of a stage are handled concurrently, once the previous stage is complete.
    package var stage = 0
    /// The run whose own entry also takes care of this step.
    package var run: JobID?

    package init(id: JobID, runner: RunnerName? = nil, status: JobStatus? = nil, stage: Int = 0, run: JobID? = nil) {
      (self.id, self.runner, self.status, self.stage, self.run) = (id, runner, status, stage, run)
    }
  }

  /// In the order of their stages. The steps of a run precede its entry.
  package var entries: [Entry] = []
  /// The ids of the entries and the refused jobs, in the order in which they were found.
  package var listing: [JobID] = []
  /// The selected jobs that are known not to accept the change.
  package var refused: [(id: JobID, error: SupervisorError)] = []
  package var notes: [ChangeNote] = []
  /// Whether more jobs match than the limit allows.
  package var hasMore = false
  /// The nodes whose jobs are missing.
  package var unreachable: Set<NodeName> = []

  package init() {}

  /// The jobs to call the method for, in stages.
  package var stages: [[JobID]] {
    let calls = Dictionary(grouping: entries.filter { $0.run == nil }, by: \.stage)
    return calls.sorted { $0.key < $1.key }.map { $0.value.map(\.id) }
  }
}

import ExactText

/// Says that a job belongs to a run of a template. No field of a submission sets it, so it can decide about access.
package struct RunMark: Hashable, Sendable {
  package enum Role: String, Sendable, CaseIterable {
    /// The only job of a template without steps.
    case job
    case step
    /// Stands for a run with steps. It executes nothing, and ends after all the jobs in its `after`.
    case closing
  }

  package let template: ExactText
  /// The id of the run's only job, or of its closing job.
  package let run: JobID
  package let role: Role
  /// For a closing job, a hash of its steps. Two runs are thus equal if their closing jobs are.
  private let digest: String
  /// Higher than in the runs of a deleted template of this name. Marks are equal without it, as 0.3.0 drops it.
  var generation: Int64

  package init(template: ExactText, run: JobID, role: Role, digest: String = "", generation: Int64 = 0) {
    (self.template, self.run, self.role, self.digest, self.generation) = (template, run, role, digest, generation)
  }

  package static func == (a: Self, b: Self) -> Bool {
    a.template == b.template && a.run == b.run && a.role == b.role && a.digest == b.digest
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(run) }

  /// The value in `JobOptions.text`.
  var text: String {
    [role.rawValue, template.rawValue, run.rawValue, digest].filter { !$0.isEmpty }.map(JobOptions.encoded).joined(
      separator: ",")
  }

  init?(text: String) {
    let parts = text.fields(separatedBy: ",").map { JobOptions.decoded($0.utf8) }
    guard parts.count >= 3, let role = Role(exactly: parts[0]) else { return nil }
    self.init(
      template: ExactText(parts[1]), run: JobID(trusted: parts[2]), role: role, digest: parts.count > 3 ? parts[3] : "")
  }
}

extension JobOptions {
  package var runMark: RunMark? {
    get { rareMark.value }
    set { rareMark = Rare(newValue) }
  }
}

extension Job {
  package var runMark: RunMark? { options?.runMark }

  /// The steps of the run that this job closes; `nil` for any other job.
  package var steps: [JobID]? { runMark?.role == .closing ? options?.after : nil }
}

extension JobStatus {
  /// The status of a run whose closing job has this one.
  package var ofRun: JobStatus { self == .queued ? .running : self == .created ? .queued : self }
}

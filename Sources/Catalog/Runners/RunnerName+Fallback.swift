import JobModel

extension RunnerName {
  /// The runner of a template, schedule, service or secret that names none.
  package static let fallback = RunnerName(trusted: "default")
}

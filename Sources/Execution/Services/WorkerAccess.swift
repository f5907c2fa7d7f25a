import JobModel

/// What one process of a worker service needs to call its node.
package struct WorkerCredentials: Sendable {
  /// The API key, which must be masked in the output.
  package let key: String
  package let variables: [VariableName: String]
  /// The contents of files, by the variable that gets each one's path.
  package let files: [VariableName: [UInt8]]

  package init(endpoint: String, key: String, files: [VariableName: [UInt8]]) {
    self.key = key
    variables = ["HERO_ENDPOINTS": endpoint, "HERO_SECRET": key]
    self.files = files
  }
}

/// Admits the processes of worker services to the jobs of their runners.
package protocol WorkerAccess: Sendable {
  func issue(service: String, runners: [RunnerName], activity: WorkerActivity) async -> WorkerCredentials
  /// Admits a key that was issued before a restart in place.
  func restore(_ key: String, service: String, runners: [RunnerName], activity: WorkerActivity)
  func revoke(_ key: String)
  /// Ends the leases of a worker whose processes are all gone, so that its jobs need not wait for them to expire.
  /// - Parameter isPlanned: whether it was stopped, which costs its jobs no attempt.
  func end(_ leases: [WorkLease], isPlanned: Bool) async
}

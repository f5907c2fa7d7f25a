/// Supplies the values of the secrets that jobs name.
package protocol SecretSource: Sendable {
  /// Returns a secret in plain text.
  func value(of name: String, runner: RunnerName) throws(SecretUnavailable) -> String
}

/// Why a job cannot get a secret. It never contains a value.
package struct SecretUnavailable: Error {
  package let reason: String
  /// `nil` if no node could supply it.
  package let fault: StartFault?

  package init(_ reason: String, fault: StartFault? = nil) { (self.reason, self.fault) = (reason, fault) }
}

extension SecretSource {
  /// Bounds the work of decrypting and masking for one job, and the response to a worker.
  private static var maximumBytesOfJob: Int { 128 * 1024 }

  /// Returns the values of a job's `secret_env`. They are those of the runner that it was submitted to, to which its
  /// submitter had access, even if another runner of the queue executes it.
  package func variables(of job: Job) throws(SecretUnavailable) -> [VariableName: String] {
    var values: [VariableName: String] = [:]
    var bytes = 0
    for (variable, name) in job.attachments.secretEnvironment.sorted(by: { $0.key < $1.key }) {
      let text = try value(of: name, runner: job.runner)
      bytes += text.utf8.count
      guard bytes <= Self.maximumBytesOfJob else {
        throw SecretUnavailable("the job's secrets exceed \(Self.maximumBytesOfJob) bytes in total")
      }
      values[variable] = text
    }
    return values
  }
}

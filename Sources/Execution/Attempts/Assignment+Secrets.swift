import JobModel

extension Assignment {
  /// Looks up the job's secrets, unless they came with it.
  /// - Returns: the report that fails the job, if one is unavailable.
  mutating func loadSecrets(from source: (any SecretSource)?) -> AttemptReport? {
    guard job.features.contains(.secrets), secrets.isEmpty else { return nil }
    do throws(SecretUnavailable) {
      guard let source else { throw SecretUnavailable("the job's secrets were not delivered") }
      secrets = try source.variables(of: job)
      return nil
    } catch {
      return .notStarted(error.reason, error.fault)
    }
  }

  /// `nil` if there is nothing to mask.
  var mask: OutputMask? { secrets.isEmpty ? nil : OutputMask(MaskPatterns(secrets: secrets.values)) }
}

import EventLoop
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
  func makeMask() async -> OutputMask? { await OutputMask.make(for: Array(secrets.values)) }
}

extension OutputMask {
  /// Returns `nil` without secrets. Each secret has dozens of escaped forms, so long ones are prepared off the loop.
  static func make(for secrets: [String]) async -> OutputMask? {
    if secrets.isEmpty { return nil }
    if secrets.reduce(0, { $0 + $1.utf8.count }) <= 256 { return OutputMask(MaskPatterns(secrets: secrets)) }
    return OutputMask(await SideThreads.files.run { MaskPatterns(secrets: secrets) })
  }
}

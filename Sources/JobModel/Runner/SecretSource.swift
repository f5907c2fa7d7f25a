/// Supplies the values of the secrets that jobs name.
package protocol SecretSource: Sendable {
  /// Returns a secret in plain text.
  func value(of name: String, runner: RunnerName) throws(SecretUnavailable) -> String
}

/// Why a job cannot get a secret. It never contains a value.
package struct SecretUnavailable: Error {
  package let reason: String

  package init(_ reason: String) { self.reason = reason }
}

extension PostgresConfiguration {
  /// A function that reads the connection string from its file again; `nil` if it does not come from a file. The store
  /// calls it for each new connection, since the password may have changed.
  package var freshURL: (@Sendable () throws -> String)? {
    guard case .file = source else { return nil }
    return { [source] in
      do throws(SecretReference.Failure) {
        return try source.resolve(relativeTo: "/", environment: [:]).secrets[0].reveal()
      } catch {
        throw UnreadableURL(description: error.reason)
      }
    }
  }
}

private struct UnreadableURL: Error, CustomStringConvertible {
  let description: String
}

import Synchronization

// The keys that encrypt jobs' secrets: those of `secrets.keys`, or else of the file of that name in the data directory.

extension NodeConfiguration {
  /// Why the keys cannot be read or made. It never quotes them.
  package struct SecretKeysFailure: Error, CustomStringConvertible {
    package let description: String
  }

  private static let keyCreation = Mutex(())
  private var secretKeysFile: String { "\(dataDirectory)/\(ClusterCredentials.Part.secretKeys.rawValue)" }

  /// Whether the node may generate its own key. The members of a cluster need the same one.
  package var makesSecretKey: Bool { secretKeys.isEmpty && !cluster.isConfigured }

  /// Reads the keys as they are now; there may be none. Blocking.
  package func loadSecretKeys() throws(SecretKeysFailure) -> (keys: [[UInt8]], warnings: [String]) {
    if secretKeys.isEmpty, !DataDirectory.exists(secretKeysFile) { return ([], []) }
    do throws(ClusterKeys.Failure) {
      let (keys, warnings) = try ClusterKeys.load(
        secretKeys.isEmpty ? [.file(secretKeysFile)] : secretKeys.references, environment: processEnvironment())
      return (keys.reveal(), warnings.map(\.reason))
    } catch {
      throw SecretKeysFailure(description: error.problems.map(\.reason).joined(separator: "; "))
    }
  }

  /// Writes a new key to the data directory unless it has one, and returns the keys. Blocking.
  package func makeSecretKey() throws -> [[UInt8]] {
    do {
      _ = try Self.keyCreation.withLock { _ -> Secret in
        try SecretFile.loadOrCreate(secretKeysFile, bytes: ClusterKey.digits / 2)
      }
    } catch let error as FileBytes.Failure {
      throw SecretKeysFailure(description: "\(error.path): \(error.reason)")
    }
    return try loadSecretKeys().keys
  }
}

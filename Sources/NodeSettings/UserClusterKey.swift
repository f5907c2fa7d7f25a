import Glibc

/// The cluster key that one user's nodes on this machine share, written `"user"` in `cluster.keys`. It is the default on
/// loopback, and keeps other users and confined jobs out without any set-up.
enum UserClusterKey {
  static let reference = SecretReference("user")

  /// Returns the reference to its file, which the first node creates.
  static func file(environment: [String: String]) throws(SecretReference.Failure) -> SecretReference {
    guard let directory = ClientProfiles.directory(environment) else {
      throw SecretReference.Failure(
        reason: #"the key "user" needs a home directory; set HOME or XDG_CONFIG_HOME, or configure another key"#)
    }
    let path = "\(directory)/cluster.key"
    do throws(FileBytes.Failure) {
      try DataDirectory.prepare(directory)
      // Nodes that start together must agree on one key. NFS cannot lock a directory, so that may fail.
      let lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
      guard lock >= 0 else { throw FileBytes.Failure(path: directory, code: errno) }
      defer { close(lock) }
      flock(lock, LOCK_EX)
      _ = try SecretFile.loadOrCreate(path, bytes: ClusterKey.digits / 2)
    } catch {
      throw SecretReference.Failure(
        reason: "cannot use the key in \(error.path): \(error.reason); configure another key")
    }
    return .file(path)
  }
}

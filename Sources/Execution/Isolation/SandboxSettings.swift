/// The configured isolation of an executor's jobs: private process, mount, IPC and network namespaces, and a system
/// call filter.
public struct SandboxSettings: Hashable, Sendable {
  /// Whether jobs share the node's network. Otherwise each job gets an isolated network namespace.
  public var hasNetwork: Bool
  /// Absolute paths that jobs may read in addition to the host's programs and libraries (`Sandbox.systemPaths`).
  public var readablePaths: [String]
  /// The combined size limit of a job's `/tmp` and `/dev/shm`, in bytes.
  public var memoryBytes: Int

  /// Creates settings; by default, jobs have no network and can read only the system paths of the host.
  public init(hasNetwork: Bool = false, readablePaths: [String] = [], memoryBytes: Int = 256 << 20) {
    self.hasNetwork = hasNetwork
    self.readablePaths = readablePaths
    self.memoryBytes = memoryBytes
  }
}

import Glibc
import JobModel

/// What a node prepares once for all jobs of a sandboxed executor: which files are in the sandbox, and the filter of
/// its system calls. `Sources/C/CLauncher/sandbox.c` builds it anew for each job.
struct Sandbox: Sendable {
  let settings: SandboxSettings
  /// Host paths that are mounted read-only at the same location.
  let readablePaths: [String]
  private let filter: [UInt8]

  /// Programs, libraries and the parts of `/etc` that programs commonly read. The rest of the host's configuration is
  /// not needed, and much of it is secret.
  static let systemPaths =
    ["/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32"]
    + [
      "alternatives", "bash.bashrc", "ca-certificates", "ca-certificates.conf", "crypto-policies", "debian_version",
      "fonts",
      "gai.conf", "group", "host.conf", "hosts", "inputrc", "java", "ld.so.cache", "ld.so.conf", "ld.so.conf.d",
      "locale.alias", "locale.conf", "localtime", "magic", "mime.types", "networks", "nsswitch.conf", "os-release",
      "passwd",
      "perl", "pki/ca-trust/extracted", "pki/tls/certs", "profile", "profile.d", "protocols", "python3", "resolv.conf",
      "rpc", "services", "ssl/certs", "ssl/openssl.cnf", "terminfo", "timezone",
    ].map { "/etc/\($0)" } + runtimePatterns.flatMap(paths(matching:))

  /// What Debian's language runtimes keep outside `/usr`, without the files that commonly hold credentials.
  private static let runtimePatterns = [
    "/etc/java-*", "/etc/maven/m2.conf", "/etc/maven/logging", "/etc/python3.*", "/etc/php/*/cli",
    "/etc/php/*/mods-available", "/etc/R", "/etc/mono", "/etc/ImageMagick-*", "/var/lib/gems", "/var/lib/ghc",
  ]

  private static func paths(matching pattern: String) -> [String] {
    var found = glob_t()
    defer { globfree(&found) }
    guard glob(pattern, 0, nil, &found) == 0 else { return [] }
    return (0..<Int(found.gl_pathc)).compactMap { found.gl_pathv[$0].map { String(cString: $0) } }
  }

  private static let devices = ["null", "zero", "full", "random", "urandom"].map { "/dev/\($0)" }

  /// Mount points that the sandbox provides itself.
  private static let ownMountPoints = ["/", "/dev", "/proc", "/tmp"]

  /// - Parameter privatePaths: absolute paths that no job may see, such as the node's data directory.
  init(
    _ settings: SandboxSettings, hiding privatePaths: [String], for executor: ExecutorName
  ) throws(InvalidExecutor) {
    func refusal(_ reason: String) -> InvalidExecutor {
      InvalidExecutor(executor: executor, reason: "sandbox: \(reason)")
    }
    for path in settings.readablePaths {
      guard let real = Self.realPath(path) else {
        throw refusal("cannot let jobs read \(path): \(String(cString: strerror(errno)))")
      }
      for place in Self.ownMountPoints where [path, real].contains(where: { Self.path($0, isIn: place) }) {
        throw refusal("cannot let jobs read \(path): a sandbox has its own \(place)")
      }
    }
    // Paths under a system path need no second mount.
    let extraPaths = settings.readablePaths.filter { path in
      !Self.systemPaths.contains { Self.path(path, isIn: $0) }
    }
    readablePaths = Self.systemPaths.filter { access($0, F_OK) == 0 } + extraPaths
    // Compare each path both as written and with symbolic links resolved. A file that does not exist yet cannot be
    // resolved, so only its written path can match.
    let visible = readablePaths.map { path in (path: path, forms: Set([path, Self.realPath(path) ?? path])) }
    for secret in privatePaths {
      let forms = Set([secret, Self.realPath(secret) ?? secret])
      for (path, places) in visible {
        let isSeen = forms.contains { form in
          places.contains { Self.path(form, isIn: $0) || Self.path($0, isIn: form) }
        }
        guard isSeen else { continue }
        throw refusal("jobs would see \(secret), which is private to the node, since they may read \(path)")
      }
    }
    self.settings = settings
    do { filter = try SystemCallFilter.compiled() } catch { throw refusal("\(error)") }
  }

  /// Returns the launcher's instructions for one job's sandbox.
  /// - Parameter payloadFile: mounted separately, because it is outside the job's directory.
  func order(payloadFile: String?) -> LaunchOrder.Sandbox {
    // The first letter is the kind of mount (`MOUNT_*` in launcher.h): tmpfs, read-only, device or procfs.
    let mounts =
      ["t/tmp", "t/dev/shm"] + readablePaths.map { "r\($0)" } + Self.devices.map { "d\($0)" } + ["p/proc"]
      + (payloadFile.map { ["r\($0)"] } ?? [])
    return LaunchOrder.Sandbox(
      mounts: mounts, filter: filter, hasNetwork: settings.hasNetwork, hasUserNamespace: geteuid() != 0,
      memoryBytes: settings.memoryBytes)
  }

  static func path(_ path: String, isIn directory: String) -> Bool {
    path == directory || directory != "/" && path.utf8.starts(with: "\(directory)/".utf8)
  }

  static func realPath(_ path: String) -> String? {
    guard let resolved = realpath(path, nil) else { return nil }
    defer { free(resolved) }
    return String(cString: resolved)
  }
}

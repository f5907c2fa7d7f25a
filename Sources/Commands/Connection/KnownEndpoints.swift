import Glibc
import NodeSettings
import SupervisorClient

/// Tells a node that is restarting from a wrong address. Both refuse the connection, and each command is a new process,
/// so the addresses that have responded are kept as empty files in the user's cache.
struct KnownEndpoints: Sendable {
  /// `nil` if the user has no place for it.
  private let directory: String?

  init(environment: [String: String]) {
    let cache = environment["XDG_CACHE_HOME"].flatMap { $0.hasPrefix("/") ? $0 : nil }
    var status = stat()
    // Under `sudo -E`, root must not create directories in another user's home.
    guard let base = cache ?? environment["HOME"], base.hasPrefix("/"), stat(base, &status) == 0,
      status.st_uid == geteuid()
    else {
      directory = nil
      return
    }
    directory = "\(base)/\(cache == nil ? ".cache/" : "")hero-supervisor/endpoints"
  }

  func contains(_ endpoint: Endpoint) -> Bool {
    guard let socket = endpoint.socket else { return path(of: endpoint).map { access($0, F_OK) == 0 } ?? false }
    let data = socket.prefix(upTo: socket.lastIndex(of: "/").map(socket.index(after:)) ?? socket.startIndex)
    // A node leaves one of these beside its socket, depending on its store.
    let hasRun = ["records", "instance.lock"].contains { access("\(data)\($0)", F_OK) == 0 }
    // Waiting does not help a user who may not use the socket.
    return hasRun && (access(socket, W_OK) == 0 || errno == ENOENT)
  }

  /// A failure only means that a later command does not wait for this endpoint.
  func insert(_ endpoint: Endpoint) {
    guard endpoint.socket == nil, let directory, let path = path(of: endpoint), !contains(endpoint),
      (try? DataDirectory.prepare(directory)) != nil
    else { return }
    let file = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
    if file >= 0 { close(file) }
  }

  private func path(of endpoint: Endpoint) -> String? { directory.map { "\($0)/\(endpoint.host):\(endpoint.port)" } }
}

import Glibc

/// Divides the file descriptor limit (getrlimit(2), RLIMIT_NOFILE) between clients and a reserve for jobs, the store
/// and peers, so that idle clients never make a job fail.
struct OpenFiles: Equatable {
  /// The soft limit on open files.
  let limit: Int
  /// The maximum number of client connections.
  let connections: Int
  /// The descriptors reserved for everything else.
  let reserved: Int

  /// The minimum reserve, if the limit allows it: for the store, peers and the jobs of runners registered later.
  private static let minimumReserve = 1024
  /// The most descriptors that a running job uses.
  private static let filesPerJob = 5
  /// The part of the reserve that does not depend on the number of jobs.
  private static let baseReserve = 256
  /// The upper bound of `HTTPServerConfiguration.maxRejections`.
  private static let maximumRejections = 256

  /// - Parameters:
  ///   - wanted: connections that the configuration allows.
  ///   - slots: jobs that configured runners may run at a time.
  init(limit: Int, connections wanted: Int, slots: Int) {
    self.limit = limit
    // Reserve at most half, or a low limit would leave nothing for clients.
    reserved = min(Self.reserve(slots: slots), limit / 2)
    let available = limit - reserved
    // Connections that are being rejected need descriptors too (`HTTPServerConfiguration.maxRejections`).
    // There is one for every eight accepted connections, which is a ninth of the total.
    connections = min(wanted, max(1, available - min(Self.maximumRejections, available / 9 + 1)))
  }

  /// Returns the number of descriptors to reserve for everything but clients.
  private static func reserve(slots: Int) -> Int { max(minimumReserve, baseReserve + filesPerJob * slots) }

  /// Raises the soft limit as far as it is needed and the hard limit allows, and divides it.
  static func raiseAndDivide(connections: Int, slots: Int) -> OpenFiles {
    let wanted = connections + maximumRejections + reserve(slots: slots)
    let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    var limit = rlimit()
    guard getrlimit(resource, &limit) == 0 else {
      return OpenFiles(limit: wanted, connections: connections, slots: slots)
    }
    if limit.rlim_cur < rlim_t(wanted) {
      let before = limit.rlim_cur
      limit.rlim_cur = min(rlim_t(wanted), limit.rlim_max)
      if setrlimit(resource, &limit) != 0 { limit.rlim_cur = before }
    }
    return OpenFiles(limit: Int(min(limit.rlim_cur, rlim_t(Int32.max))), connections: connections, slots: slots)
  }
}

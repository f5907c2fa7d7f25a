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
  /// The most descriptors that a running job uses: three pipes, its order, its control group, and its launcher's pidfd
  /// and channel.
  private static let filesPerJob = 7
  /// The part of the reserve that does not depend on the number of jobs.
  private static let baseReserve = 256
  /// The upper bound of `HTTPServerConfiguration.maxRejections`.
  private static let maximumRejections = 256
  /// A table for this many descriptors takes half a MiB.
  private static let maximumPreallocated = 65_536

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

  /// Grows the kernel's table of descriptors to its final size. Call it while the process has one thread.
  ///
  /// With several threads, each doubling of the table waits for an RCU grace period (`expand_fdtable` in Linux), which
  /// would hold the event loop in accept(2) for some 10 ms. If this fails, the table just grows when it has to.
  func preallocate() {
    let highest = min(limit, connections + Self.maximumRejections + reserved, Self.maximumPreallocated) - 1
    let descriptor = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, Int32(highest))
    if descriptor >= 0 { close(descriptor) }
  }
}

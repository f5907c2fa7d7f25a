import EventLoop
import Glibc

/// The CPUs that this process can keep busy.
package enum UsableProcessors {
  /// The size of its affinity mask, or the lowest CPU quota of its cgroups if that is less.
  package static var count: Int { count(reading: KernelFiles.lines) }

  static func count(reading lines: (String) -> [String]) -> Int {
    let mask = lines("/proc/self/status").first { $0.hasPrefix("Cpus_allowed:") }?.drop { $0 != ":" }
    var counts = [sysconf(Int32(_SC_NPROCESSORS_ONLN))]
    if let mask { counts.append(mask.reduce(0) { $0 + ($1.hexDigitValue?.nonzeroBitCount ?? 0) }) }
    let group = lines("/proc/self/cgroup").first { $0.hasPrefix("0::") }?.dropFirst(3).split(separator: "/") ?? []
    // Each holds a quota and its period. The last is that of a container under cgroup v1.
    var quotas = (0...group.count).map {
      lines("/sys/fs/cgroup/" + group.prefix($0).map { "\($0)/" }.joined() + "cpu.max")
    }
    quotas.append(lines("/sys/fs/cgroup/cpu/cpu.cfs_quota_us") + lines("/sys/fs/cgroup/cpu/cpu.cfs_period_us"))
    for quota in quotas {
      let numbers = quota.flatMap { $0.split(separator: " ") }.compactMap { Int($0) }.filter { $0 > 0 }
      if numbers.count == 2 { counts.append((numbers[0] + numbers[1] - 1) / numbers[1]) }
    }
    return max(1, counts.min()!)
  }
}

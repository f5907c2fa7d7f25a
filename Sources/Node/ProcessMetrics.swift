import Glibc
import NodeSettings
import Supervisor
import SupervisorAPI
import Terminal

/// Process metrics, under the same names that Prometheus client libraries use.
enum ProcessMetrics {
  /// Read from /proc (proc(5)); what cannot be read is left out.
  static func families(started: Timestamp) -> [Metrics.Family] {
    var families = [
      Metrics.Family(
        "hero_build_info", "gauge", "1 for the version of this program.", [([("version", Program.version)], 1)]),
      Metrics.Family(
        "process_start_time_seconds", "gauge", "Process start time, in seconds since 1970.",
        Double(started.milliseconds) / 1000),
    ]
    var usage = rusage()
    if getrusage(RUSAGE_SELF.rawValue, &usage) == 0 {
      let microseconds =
        (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1_000_000 + usage.ru_utime.tv_usec + usage.ru_stime.tv_usec
      families.append(
        Metrics.Family(
          "process_cpu_seconds_total", "counter", "CPU time, excluding jobs.",
          Double(microseconds) / 1e6))
    }
    let statm = String(decoding: (try? FileBytes.read("/proc/self/statm").bytes) ?? [], as: UTF8.self)
    // The second field is the resident set size, in pages.
    if let pages = statm.split(separator: " ").dropFirst().first.flatMap({ Int64($0) }) {
      families.append(
        Metrics.Family(
          "process_resident_memory_bytes", "gauge", "Resident memory.",
          Double(pages * Int64(sysconf(Int32(_SC_PAGESIZE))))))
    }
    return families
  }
}

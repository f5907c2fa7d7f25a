import Configuration
import Glibc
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
        "process_start_time_seconds", "gauge", "When the process started, since 1970.",
        Double(started.milliseconds) / 1000),
    ]
    var usage = rusage()
    if getrusage(RUSAGE_SELF.rawValue, &usage) == 0 {
      let microseconds =
        (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1_000_000 + usage.ru_utime.tv_usec + usage.ru_stime.tv_usec
      families.append(
        Metrics.Family(
          "process_cpu_seconds_total", "counter", "Processor time, without that of jobs.",
          Double(microseconds) / 1e6))
    }
    if let pages = FileBytes.firstNumbers(of: "/proc/self/statm"), pages.count > 1 {
      families.append(
        Metrics.Family(
          "process_resident_memory_bytes", "gauge", "Memory that the process has.",
          Double(pages[1] * Int64(sysconf(Int32(_SC_PAGESIZE))))))
    }
    return families
  }
}

extension FileBytes {
  /// The numbers at the beginning of a small file of the kernel.
  fileprivate static func firstNumbers(of path: String) -> [Int64]? {
    guard let file = try? FileBytes.read(path) else { return nil }
    return String(decoding: file.bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace).prefix { Int64($0) != nil }
      .compactMap { Int64($0) }
  }
}

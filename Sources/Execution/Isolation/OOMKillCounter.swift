import EventLoop
import JobModel

/// Counts the kernel's kills for lack of memory in the node's cgroup, which includes its jobs.
package struct OOMKillCounter: Sendable {
  package static let ofNode = OOMKillCounter(cgroups: KernelFiles.lines("/proc/self/cgroup"), root: "/sys/fs/cgroup")

  private let path: String?

  /// Chooses the innermost cgroup that has the memory controller.
  /// - Parameter cgroups: the lines of `/proc/PID/cgroup`.
  init(cgroups: [String], root: String) {
    let candidates = cgroups.flatMap { line -> [String] in
      // The second field lists the controllers under cgroup v1, and is empty under v2.
      let fields = line.fields(separatedBy: ":", maxSplits: 2, keepingEmpty: true)
      guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { return [] }
      let file = fields[1].isEmpty ? "memory.events" : "memory.oom_control"
      var parts = "\(fields[1])/\(fields[2])".fields(separatedBy: "/")
      // The node may have moved to a sibling of its jobs' cgroup.
      if parts.last == "hero-node" { parts.removeLast() }
      return (0...parts.count).reversed().map { ([root] + parts.prefix($0) + [file]).joined(separator: "/") }
    }
    path = candidates.first { Self.count(in: $0) != nil }
  }

  /// `nil` without the memory controller.
  var count: Int? { path.flatMap(Self.count) }

  private static func count(in path: String) -> Int? {
    let name = "oom_kill "
    return KernelFiles.lines(path).first { $0.hasPrefix(name) }.flatMap { Int($0.dropFirst(name.count)) }
  }
}

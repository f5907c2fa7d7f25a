import EventLoop
import Glibc
import JobModel

extension NodeResources {
  /// Adds the CPUs and the memory that this process may use, unless they are configured.
  package func completed() -> NodeResources {
    var all = self
    if amounts.milliCPUs == 0 { all.amounts[ResourceAmounts.cpus] = UsableProcessors.count * ResourceAmounts.oneCPU }
    if memoryBytes == nil { all.amounts[ResourceAmounts.memory] = Self.usableMemory(reading: KernelFiles.lines) }
    return all
  }

  /// Takes the GPUs that the configuration only counts from this process's `CUDA_VISIBLE_DEVICES`.
  package func limited(toVisibleGPUs list: String) -> NodeResources {
    guard countsGPUs else { return self }
    var (result, seen) = (self, Set<String>())
    // An invalid index, commonly -1, ends the list.
    let visible = list.filter { $0 != " " }.fields(separatedBy: ",").prefix { !$0.hasPrefix("-") }
    let usable = Array(visible.filter { seen.insert($0).inserted }.prefix(amounts[ResourceAmounts.gpus]))
    result.items[ResourceAmounts.gpus] = usable
    result.amounts[ResourceAmounts.gpus] = usable.count
    return result
  }

  /// The machine's memory, or the lowest limit of this process's cgroups if that is less.
  static func usableMemory(reading lines: (String) -> [String]) -> Int {
    var bytes = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
    for line in lines("/proc/self/cgroup") {
      // The second field lists the controllers under cgroup v1, and is empty under v2.
      let fields = line.fields(separatedBy: ":", maxSplits: 2, keepingEmpty: true)
      guard fields.count == 3, fields[1].isEmpty || fields[1] == "memory" else { continue }
      let file = fields[1].isEmpty ? "memory.max" : "memory.limit_in_bytes"
      let parts = "\(fields[1])/\(fields[2])".fields(separatedBy: "/")
      for depth in 0...parts.count {
        let group = parts.prefix(depth).map { "\($0)/" }.joined()
        if let limit = Int(lines("/sys/fs/cgroup/\(group)\(file)").first ?? "") { bytes = min(bytes, limit) }
      }
    }
    return bytes
  }

  /// The variables that tell a program what it holds.
  var variables: [VariableName: String] {
    var variables: [VariableName: String] = [:]
    if amounts.milliCPUs > 0 { variables["HERO_CPUS"] = String(amounts.wholeCPUs) }
    if let memoryBytes { variables["HERO_MEMORY"] = String(memoryBytes) }
    for (name, held) in items {
      variables[VariableName(trusted: "HERO_RESOURCE_\(name.uppercased())")] = held.joined(separator: ",")
    }
    variables["CUDA_VISIBLE_DEVICES"] = items[ResourceAmounts.gpus]?.joined(separator: ",")
    return variables
  }

  /// Whether `variables` may have this name.
  package static func isVariable(_ name: String) -> Bool {
    ["HERO_CPUS", "HERO_MEMORY", "CUDA_VISIBLE_DEVICES"].contains(name) || name.hasPrefix("HERO_RESOURCE_")
  }
}

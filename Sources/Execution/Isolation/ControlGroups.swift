import CDirectories
import EventLoop
import Glibc
import JobModel
import Logging

/// Control groups (cgroup v2) for the jobs of a node: one each, below the group that the node itself is in.
///
/// A process cannot leave its group without privileges that jobs lack, nor escape `cgroup.kill` by forking. The group
/// also limits the combined resource use of its processes.
public final class ControlGroups: Sendable {
  /// The bounds of one job's group; `nil` leaves a resource unbounded.
  public struct Limits: Hashable, Sendable {
    /// Memory of all its processes (`memory.max`), bytes; swap is disabled.
    public var memoryBytes: Int?
    /// Processors (`cpu.max`); 0.5 is half of one.
    public var processors: Double?
    /// Processes and threads (`pids.max`).
    public var processes: Int?

    /// Creates limits; omitted resources are unbounded.
    public init(memoryBytes: Int? = nil, processors: Double? = nil, processes: Int? = nil) {
      self.memoryBytes = memoryBytes
      self.processors = processors
      self.processes = processes
    }

    /// The controllers that enforce them.
    var controllers: Set<String> {
      var names: Set<String> = []
      if memoryBytes != nil { names.insert("memory") }
      if processors != nil { names.insert("cpu") }
      if processes != nil { names.insert("pids") }
      return names
    }

    /// Returns the limits with the default process limit filled in, if `boundsProcesses` is set.
    func bounded(_ boundsProcesses: Bool) -> Limits {
      var limits = self
      if boundsProcesses { limits.processes = processes ?? ResourceLimits.defaultProcesses }
      return limits
    }

    /// Files of the group and what is written to them (Documentation/admin-guide/cgroup-v2.rst).
    fileprivate var settings: [(file: String, value: String)] {
      var settings: [(String, String)] = []
      if let memoryBytes {
        settings = [("memory.max", "\(memoryBytes)"), ("memory.oom.group", "1"), ("memory.swap.max", "0")]
      }
      // The quota and its period, in microseconds.
      if let processors { settings.append(("cpu.max", "\(Int(processors * 100_000)) 100000")) }
      if let processes { settings.append(("pids.max", "\(processes)")) }
      return settings
    }
  }

  /// The directory of the parent group of all jobs.
  public let path: String
  /// Whether the `pids` controller is enabled. If so, every job's number of processes is limited (`pids.max`), to
  /// `ResourceLimits.defaultProcesses` if its executor sets no limit.
  public let boundsProcesses: Bool
  /// An open descriptor of `path`.
  private let directory: Int32
  private let sized: MemoryGroups?
  package var enforcesMemory: Bool { sized != nil && memoryObstacle == nil }
  /// Why declared memory is only counted.
  package var memoryObstacle: String? { sized?.obstacle }

  /// Creates the parent group of all jobs inside this process's group and kills any orphans that a previous run of the
  /// node left there. Blocks while they exit.
  /// - Parameters:
  ///   - instance: the ID of the node's data directory. It becomes part of the new group's name, so that several nodes
  ///     in the same control group do not share one.
  ///   - controllers: those that the executors' limits need; `pids` is added where available. To enable any, the node
  ///     moves into a sibling of the jobs' group, since a group with processes cannot delegate controllers.
  /// - Throws: `ControlGroupsUnavailable`.
  public convenience init(instance: String, controllers: Set<String>) throws(ControlGroupsUnavailable) {
    try self.init(instance: instance, controllers: controllers, logger: nil)
  }

  /// - Parameter logger: is told if declared memory turns out not to be enforceable.
  /// - Parameter kept: the paths of the groups that a restart in place has kept.
  package convenience init(instance: String, controllers: Set<String>, logger: Logger?, sparing kept: Set<String> = [])
    throws(ControlGroupsUnavailable)
  {
    let parent = try Self.ownGroupPath()
    let sized = MemoryGroups(in: parent, instance: instance, controllers: controllers, logger: logger, sparing: kept)
    try self.init(in: parent, instance: instance, controllers: controllers, sized: sized, sparing: kept)
  }

  /// - Parameter parent: the directory of a group.
  init(
    in parent: String, instance: String, controllers: Set<String>, kind: String = "jobs", sized: MemoryGroups? = nil,
    sparing kept: Set<String> = []
  ) throws(ControlGroupsUnavailable) {
    self.sized = sized
    path = Self.groupPath(in: parent, kind: kind, instance: instance)
    boundsProcesses = Self.tryEnablingPids(controllers, in: parent)
    let controllers = boundsProcesses ? controllers.union(["pids"]) : controllers
    if !controllers.isEmpty { try Self.enable(controllers, in: parent) }
    guard mkdir(path, 0o755) == 0 || errno == EEXIST else { throw .cannot("make \(path)") }
    directory = hero_open_directory(AT_FDCWD, path)
    guard directory >= 0 else { throw .cannot("open \(path)") }
    guard faccessat(directory, "cgroup.kill", F_OK, 0) == 0 else {
      rmdir(path)
      throw ControlGroupsUnavailable(reason: "the kernel has no cgroup.kill (Linux 5.14)")
    }
    Self.removeLeftoverGroups(in: path, sparing: kept)
    if !controllers.isEmpty { try Self.enable(controllers, in: path) }
  }

  deinit { close(directory) }

  /// Removes the parent group. Call it after every job's group has been removed.
  public func remove() {
    sized?.remove()
    rmdir(path)
  }

  static func groupPath(in parent: String, kind: String, instance: String) -> String {
    "\(parent)/hero-\(kind)-\(instance.prefix(16))"
  }

  /// The group that this process is in, as a directory.
  private static func ownGroupPath() throws(ControlGroupsUnavailable) -> String {
    // The line for cgroup v2 is "0::PATH" (cgroups(7)).
    guard let entry = KernelFiles.lines("/proc/self/cgroup").first(where: { $0.hasPrefix("0::/") }) else {
      throw ControlGroupsUnavailable(reason: "this system has no cgroup v2")
    }
    let group = String(entry.dropFirst(3))
    for line in KernelFiles.lines("/proc/self/mountinfo") where strstr(line, " cgroup2 ") != nil {
      // proc(5): id, parent, device, root, mount point, options, …, "-", type, …
      let fields = line.fields(separatedBy: " ")
      guard let dash = fields.firstIndex(of: "-"), dash + 1 < fields.count, fields[dash + 1] == "cgroup2",
        fields.count > 4
      else { continue }
      let (root, mount) = (fields[3], fields[4])
      guard root == "/" || group == root || group.hasPrefix("\(root)/") else { continue }
      let below = root == "/" ? group : String(group.dropFirst(root.count))
      var path = below == "/" || below.isEmpty ? mount : "\(mount)\(below)"
      // `vacate` moves a node and its children into `hero-node`. A process that starts there uses the group above it.
      if path.hasSuffix("/hero-node") { path.removeLast("/hero-node".count) }
      guard !path.fields(separatedBy: "/").contains(".."), access("\(path)/cgroup.procs", F_OK) == 0 else { continue }
      return path
    }
    throw ControlGroupsUnavailable(
      reason: "no mounted cgroup v2 file system contains \(group)")
  }

  /// Tries to enable the `pids` controller even if no executor needs it, and returns whether it is usable. It cannot be
  /// enabled if the group contains processes other than the node's. If an executor needs it, returns `true` without
  /// trying, because the caller then enables it or throws.
  private static func tryEnablingPids(_ controllers: Set<String>, in group: String) -> Bool {
    controllers.contains("pids") || (try? enable(controllers.union(["pids"]), in: group)) != nil
  }

  /// Throws what would keep `enable` from working, and changes nothing.
  static func check(_ controllers: Set<String>, in group: String) throws(ControlGroupsUnavailable) {
    let available = Set(
      KernelFiles.lines("\(group)/cgroup.controllers").first?.split(separator: " ").map(String.init) ?? [])
    let missing = controllers.subtracting(available).sorted()
    guard missing.isEmpty else {
      throw ControlGroupsUnavailable(
        reason: "\(group) has no controller \(missing.joined(separator: ", ")) (systemd: Delegate=yes)")
    }
    _ = try occupants(of: group)
    guard access("\(group)/cgroup.subtree_control", W_OK) == 0 else { throw .cannot("enable controllers in \(group)") }
  }

  /// The processes that must leave a group before it can delegate controllers.
  private static func occupants(of group: String) throws(ControlGroupsUnavailable) -> [Int32] {
    // Only the root group, which has no `cgroup.type`, may both contain processes and delegate controllers.
    guard access("\(group)/cgroup.type", F_OK) == 0 else { return [] }
    let pids = KernelFiles.lines("\(group)/cgroup.procs").compactMap { Int32($0) }
    guard pids.allSatisfy({ $0 == getpid() || ProcessTable.entry($0)?.parent == getpid() }) else {
      throw ControlGroupsUnavailable(reason: "processes other than the node's are in \(group)")
    }
    return pids
  }

  /// Enables controllers for the children of a group.
  private static func enable(_ controllers: Set<String>, in group: String) throws(ControlGroupsUnavailable) {
    try check(controllers, in: group)
    try vacate(group)
    let value = controllers.sorted().map { "+\($0)" }.joined(separator: " ")
    guard write(value, to: "\(group)/cgroup.subtree_control") else { throw .cannot("enable \(value) in \(group)") }
  }

  /// Moves this process and its children into a child group, so that `group` can delegate controllers.
  ///
  /// While a group contains processes, the kernel refuses some controllers. It accepts others (`cpu`, `pids`) but makes
  /// the group a thread root, below which no job can run.
  private static func vacate(_ group: String) throws(ControlGroupsUnavailable) {
    let pids = try occupants(of: group)
    if pids.isEmpty { return }
    let node = "\(group)/hero-node"
    guard mkdir(node, 0o755) == 0 || errno == EEXIST else { throw .cannot("make \(node)") }
    for pid in pids where !write("\(pid)", to: "\(node)/cgroup.procs") && errno != ESRCH {
      throw .cannot("move the node to \(node)")
    }
  }

  /// Kills the processes in all job groups and removes the groups. Gives up after about a second.
  static func removeLeftoverGroups(in path: String, sparing kept: Set<String>) {
    for attempt in 0..<200 {
      let names = KernelFiles.directories(in: path).filter { !kept.contains("\(path)/\($0)") }
      if names.isEmpty { return }
      for name in names where attempt.isMultiple(of: 20) { _ = Self.write("1", to: "\(path)/\(name)/cgroup.kill") }
      for name in names { Self.remove("\(path)/\(name)") }
      usleep(5_000)
    }
  }

  /// Removes a group, with groups that its processes made in it.
  private static func remove(_ path: String) {
    guard rmdir(path) != 0, errno == EBUSY || errno == ENOTEMPTY else { return }
    for name in KernelFiles.directories(in: path) { remove("\(path)/\(name)") }
    rmdir(path)
  }

  // MARK: Jobs

  /// The group of one job; `close` removes it.
  package struct Group: Sendable {
    package let path: String
    /// The descriptor of its directory, numbered high enough to be inherited (`ChildProcess.Options.inherited`).
    let descriptor: Int32
    /// Its memory limit, if that comes from `resources`.
    var declaredMemory: Int?

    /// The counters of `memory.events`: `oom_kill` counts kills for any memory shortage, `oom` only shortages at the
    /// group's own limit. Empty without the memory controller.
    var memoryEvents: [Substring: Int] {
      let fields = KernelFiles.lines("\(path)/memory.events").map { $0.split(separator: " ") }
      return Dictionary(fields.filter { $0.count == 2 }.map { ($0[0], Int($0[1]) ?? 0) }) { $1 }
    }

    /// Removes the group if it is empty, as it is unless the launcher was killed.
    /// - Returns: whether the group is gone; if not, call `close`.
    func closeIfEmpty() -> Bool {
      guard rmdir(path) == 0 || errno == ENOENT else { return false }
      Glibc.close(descriptor)
      return true
    }

    /// Kills any processes that outlived a killed launcher and removes the group. Blocking.
    package func close() {
      Glibc.close(descriptor)
      for _ in 0..<200 {
        ControlGroups.remove(path)
        guard access(path, F_OK) == 0 else { return }
        _ = ControlGroups.write("1", to: "\(path)/cgroup.kill")
        usleep(5_000)
      }
    }
  }

  /// Makes a group that also enforces declared memory, if that is possible and the executor's limit is not lower.
  func make(_ name: FileName, limits: Limits, declaredMemory: Int?) throws(UVError) -> Group {
    guard let declaredMemory, declaredMemory <= limits.memoryBytes ?? Int.max, let sized = sized?.prepared() else {
      return try make(name, limits: limits)
    }
    var lowered = limits
    lowered.memoryBytes = declaredMemory
    var group = try sized.make(name, limits: lowered)
    group.declaredMemory = declaredMemory
    return group
  }

  /// Makes a group for a job.
  package func make(_ name: FileName, limits: Limits) throws(UVError) -> Group {
    let path = "\(self.path)/\(name)"
    guard mkdirat(directory, name.bytes, 0o755) == 0 else { throw UVError(errno: errno, operation: "mkdir \(path)") }
    for (file, value) in limits.bounded(boundsProcesses).settings where !Self.write(value, to: "\(path)/\(file)") {
      // The file is missing if the kernel does not account for swap; the job then runs without this setting.
      if file == "memory.swap.max" && errno == ENOENT { continue }
      let error = UVError(errno: errno, operation: "write \(path)/\(file)")
      rmdir(path)
      throw error
    }
    let opened = hero_open_directory(directory, name.bytes)
    let descriptor = opened < 0 ? -1 : ChildProcess.inheritableCopy(of: opened)
    let code = errno
    if opened >= 0 { close(opened) }
    guard descriptor >= 0 else {
      rmdir(path)
      throw UVError(errno: code, operation: "open \(path)")
    }
    return Group(path: path, descriptor: descriptor)
  }

  // MARK: Files

  private static func write(_ text: String, to path: String) -> Bool {
    let file = open(path, O_WRONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer {
      let code = errno
      close(file)
      errno = code
    }
    return text.withCString { Glibc.write(file, $0, strlen($0)) } == text.utf8.count
  }
}

/// Why jobs get no control groups.
public struct ControlGroupsUnavailable: Error, CustomStringConvertible, Sendable {
  /// The failed step or missing feature, worded for the operator.
  public let reason: String
  public var description: String { reason }

  /// Creates an error whose description is `reason`.
  public init(reason: String) { self.reason = reason }

  /// Describes the failure of a system call by the current `errno`.
  fileprivate static func cannot(_ action: String) -> Self {
    Self(reason: "cannot \(action): \(UVError(errno: errno, operation: action).message)")
  }
}

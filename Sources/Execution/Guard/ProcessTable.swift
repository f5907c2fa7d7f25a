import EventLoop
import Glibc

/// A process as `/proc/PID/stat` describes it.
package struct ProcessEntry: Hashable, Sendable {
  package let pid: Int32
  let parent: Int32
  /// The ID of its process group.
  let group: Int32
  /// The ID of its session.
  package let session: Int32
  /// Whether it has ended and waits to be reaped.
  let isZombie: Bool
  /// The start time, in clock ticks since boot.
  package let startTicks: UInt64
}

/// Reads this machine's processes from proc(5), the only way to find those that outlived their parent.
public enum ProcessTable {
  /// All process ids of this pid namespace.
  static func pids() -> [Int32] { KernelFiles.directories(in: "/proc").compactMap { Int32($0) } }

  /// `nil` when there is no such process (any more).
  package static func entry(_ pid: Int32) -> ProcessEntry? {
    // The command in parentheses may contain anything, so the fields are counted from the last parenthesis.
    guard let bytes = KernelFiles.read("/proc/\(pid)/stat", limit: 4096),
      let end = bytes.lastIndex(of: UInt8(ascii: ")"))
    else { return nil }
    let fields = bytes[(end + 1)...].split(separator: UInt8(ascii: " "), maxSplits: 20)
    func text(_ field: Int) -> String { String(decoding: fields[field], as: UTF8.self) }
    guard fields.count > 19, let parent = Int32(text(1)), let group = Int32(text(2)), let session = Int32(text(3)),
      let start = UInt64(text(19))
    else { return nil }
    return ProcessEntry(
      pid: pid, parent: parent, group: group, session: session, isZombie: text(0) == "Z", startTicks: start)
  }

  /// Whether the environment that the process was started with contains exactly this `NAME=value`.
  package static func environment(of pid: Int32, contains assignment: String) -> Bool {
    guard let bytes = KernelFiles.read("/proc/\(pid)/environ", limit: 4 << 20) else { return false }
    // A scan reads every process of the machine, so this allocates nothing for each entry.
    return assignment.withCString { wanted in
      (bytes + [0]).withUnsafeBytes { buffer in
        var entry = buffer.assumingMemoryBound(to: CChar.self).baseAddress!
        let end = entry + bytes.count
        while entry < end, strcmp(entry, wanted) != 0 { entry += strlen(entry) + 1 }
        return entry < end
      }
    }
  }

  /// The children of a process, including zombies; of this process if `pid` is `nil`.
  static func children(of pid: Int32? = nil) -> [Int32] {
    let tasks = "/proc/\(pid.map(String.init) ?? "self")/task"
    return KernelFiles.directories(in: tasks).flatMap { task in
      (KernelFiles.read("\(tasks)/\(task)/children", limit: 1 << 20) ?? []).split(separator: 0x20)
        .compactMap { Int32(String(decoding: $0, as: UTF8.self)) }
    }
  }

  /// The sum of the resident memory of a process's descendants.
  static func residentBytes(below pid: Int32) -> Int {
    var (pending, pages) = (children(of: pid), 0)
    while let next = pending.popLast() {
      let fields = KernelFiles.lines("/proc/\(next)/statm").first?.split(separator: " ") ?? []
      if fields.count > 1 { pages += Int(fields[1]) ?? 0 }
      pending += children(of: next)
    }
    return pages * Int(getpagesize())
  }

  /// What a process calls itself (prctl(2), PR_SET_NAME), or the name of its program.
  package static func name(of pid: Int32) -> String? {
    KernelFiles.read("/proc/\(pid)/comm", limit: 64).map { String(decoding: $0.dropLast(), as: UTF8.self) }
  }

  /// Identifies the current boot. Pids and start times from another boot are meaningless.
  public static func bootID() -> String { KernelFiles.bootID() }
}

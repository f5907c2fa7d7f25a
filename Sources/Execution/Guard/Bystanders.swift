import Glibc

/// Recognizes children of this process that no job has started, such as a `tee` inherited from an entrypoint script.
struct Bystanders {
  /// Every launcher starts a new session, and no process can join an existing one.
  private let session = getsid(0)
  /// The start times of the descendants that existed before the first job, by PID.
  private var inherited: [Int32: UInt64] = [:]

  /// Notes the current descendants. Call it before any job starts.
  /// - Parameter launchers: those that a restart in place has kept.
  init(besides launchers: Set<Int32>) {
    var pending = ProcessTable.children().filter { !launchers.contains($0) }
    while let pid = pending.popLast() {
      inherited[pid] = ProcessTable.entry(pid)?.startTicks
      pending += ProcessTable.children(of: pid)
    }
  }

  func contains(_ pid: Int32) -> Bool {
    ProcessTable.entry(pid).map { $0.session == session || inherited[pid] == $0.startTicks } ?? false
  }
}

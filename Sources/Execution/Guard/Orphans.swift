import Glibc
import JobModel

/// Kills the orphaned processes of a node that was killed.
///
/// Launchers normally end their own jobs when the node dies; this covers launchers that were killed too, and waits for
/// all processes to exit. `HERO_INSTANCE` in a process's environment identifies its node's data directory, which
/// distinguishes it from the jobs of other nodes on the machine.
public enum Orphans {
  /// The environment variable by which a node recognizes its descendants.
  public static let instanceVariable: VariableName = "HERO_INSTANCE"

  /// Kills the jobs of the recorded launchers, then every process of this instance, until none is left.
  ///
  /// Blocking; returns within about two seconds even if a process cannot be killed (uninterruptible sleep).
  /// - Parameters:
  ///   - instance: the ID of the node's data directory, which its jobs have as the value of `HERO_INSTANCE`.
  ///   - recorded: the launchers that the store lists for running jobs. One whose PID now belongs to another process is
  ///     ignored.
  ///   - hadJobs: whether jobs may have been running. If so, a first scan that finds no process is repeated, since a
  ///     scan can miss a process that forks and exits meanwhile.
  /// - Returns: how many processes were killed.
  @discardableResult
  public static func kill(instance: String, recorded: [ProcessIdentity] = [], hadJobs: Bool = true) -> Int {
    let bootID = ProcessTable.bootID()
    let living = recorded.filter { $0.bootID == bootID && ProcessTable.entry($0.pid)?.startTicks == $0.startTicks }
    return kill(instance: instance, launchers: Set(living.map(\.pid)), hadJobs: hadJobs)
  }

  /// - Parameter launchers: the PIDs that may be launchers of this instance; other processes among them are ignored.
  /// - Parameter node: if set, the jobs of its other launchers continue.
  @discardableResult
  package static func kill(
    instance: String, launchers: Set<Int32>, hadJobs: Bool = true, sparingOtherJobsOf node: Int32? = nil
  ) -> Int {
    var living = launchers.filter { ProcessTable.name(of: $0) == Launcher.fileName }.compactMap(ProcessTable.entry)
    // SIGQUIT tells a launcher to kill its job. That is better than killing the launcher, because it also finds those
    // of the job's processes that have removed `HERO_INSTANCE` from their environment, which the scan below misses.
    for launcher in living {
      Glibc.kill(launcher.pid, SIGQUIT)
      Glibc.kill(launcher.pid, SIGCONT)
    }
    var killed: Set<Int32> = []
    for attempt in 0..<100 {
      var found = processes(of: instance)
      if let node { found.removeAll { !belongs($0, to: launchers, orIsOrphanOf: node) } }
      // A zombie counts as gone; its new parent reaps it.
      living = living.filter { launcher in
        ProcessTable.entry(launcher.pid).map { !$0.isZombie && $0.startTicks == launcher.startTicks } ?? false
      }
      if found.isEmpty && living.isEmpty && (attempt > 0 || !hadJobs) { break }
      for process in found {
        killed.insert(process.pid)
        // A job's main process leads its group; a descendant may have moved to a group of its own.
        if process.group == process.pid { Glibc.kill(-process.pid, SIGKILL) }
        Glibc.kill(process.pid, SIGKILL)
      }
      usleep(found.isEmpty && living.isEmpty ? 2_000 : 10_000)
    }
    // Kill the launchers that remain, such as one that its job keeps suspending.
    for launcher in living where Glibc.kill(launcher.pid, SIGKILL) == 0 { killed.insert(launcher.pid) }
    return killed.count
  }

  /// Whether a process descends from one of these launchers, or from the node through no launcher at all.
  private static func belongs(_ process: ProcessEntry, to launchers: Set<Int32>, orIsOrphanOf node: Int32) -> Bool {
    var top = process
    while top.parent != node {
      guard let parent = ProcessTable.entry(top.parent) else { return false }
      top = parent
    }
    return launchers.contains(top.pid) || ProcessTable.name(of: top.pid) != Launcher.fileName
  }

  /// The living processes of this instance, except the caller.
  package static func processes(of instance: String) -> [ProcessEntry] {
    let (assignment, own) = ("\(instanceVariable)=\(instance)", getpid())
    return ProcessTable.pids().compactMap { pid in
      guard pid != own, ProcessTable.environment(of: pid, contains: assignment),
        let entry = ProcessTable.entry(pid), !entry.isZombie
      else { return nil }
      return entry
    }
  }
}

import EventLoop
import JobModel

/// One attempt on the machine that executes it. Use it on the loop.
package final class Attempt: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  enum State {
    case preparing
    /// It was told to end before its launch, and never gets a process.
    case cancelled(String)
    case running(JobProcess)
    /// No process is left.
    case exited(JobProcess?)
  }

  /// What an attempt needs from its launch until its report.
  struct Launch {
    let process: JobProcess
    let assignment: Assignment
    let executor: ProcessExecutor
    let workspace: Workspace
    let files: WorkspaceFiles?
    let mask: OutputMask?
    /// Whether the process is from before a restart in place.
    var isKept = false
  }

  package let runner: RunnerName
  package let executor: ExecutorName
  /// `nil` if this process owns the job.
  let lease: WorkLease?
  /// Its part of the node, if its runner declares resources.
  let resources: NodeResources?
  var state = State.preparing
  var launch: Launch?
  /// When its start was on disk and its turn had come.
  var begunAt: ContinuousClock.Instant?
  /// Reports the attempt in place of its own task, which waits for a hung disk.
  var release: Task<Void, Never>?
  /// Set once it was told to stop, which also ends the transfer of its files.
  private(set) var stopReason: String?
  /// Set once a lease under which it ran has run out.
  private(set) var fenceReason: String?
  /// Whether the guard process may have killed it. Set when its process has ended.
  var mayBeKilledByGuard = false
  /// Ends the work that follows the process, such as the search for artifacts.
  var onStop: (() -> Void)?
  /// When the guard process kills a leased job. Tell the guard before moving it.
  var deadline: ContinuousClock.Instant? {
    willSet { if process != nil { wasExtendedLate = hasMissedDeadline } }
  }
  private var wasExtendedLate = false

  /// Whether the guard process may have killed the job.
  var hasMissedDeadline: Bool { wasExtendedLate || deadline.map { $0 <= .now } ?? false }

  package init(of runner: RunnerName, executor: ExecutorName, lease: WorkLease? = nil, resources: NodeResources? = nil)
  {
    self.resources = resources
    self.runner = runner
    self.executor = executor
    self.lease = lease
  }

  convenience init(_ kept: KeptAttempt) {
    self.init(of: kept.runner, executor: kept.job.executor, lease: kept.lease, resources: kept.slot?.resources)
    (stopReason, fenceReason, deadline) = (kept.stopReason, kept.fenceReason, kept.deadline?.instant)
  }

  /// The job's processes and their output, once it is launched.
  package var process: JobProcess? {
    switch state {
    case .preparing, .cancelled: nil
    case .running(let process): process
    case .exited(let process): process
    }
  }

  /// Whether no process is running or about to start.
  package var isQuiescent: Bool {
    switch state {
    case .preparing, .running: false
    case .cancelled, .exited: true
    }
  }

  /// Ends the job with SIGTERM and, after the grace period, SIGKILL. The first reason wins.
  /// - Parameter kills: skips the grace period.
  package func stop(_ reason: String, kills: Bool = false) {
    stopReason = stopReason ?? reason
    onStop?()
    switch state {
    case .preparing: state = .cancelled(reason)
    case .running(let process): process.assumeIsolated { if kills { $0.kill(reason) } else { $0.stop(reason) } }
    case .cancelled, .exited: break
    }
  }

  /// Like `stop`, for a shutdown. A job that has exited keeps its result, and still delivers its files.
  package func interrupt(_ reason: String) {
    switch state {
    case .preparing, .cancelled: stop(reason)
    case .running(let process): process.assumeIsolated { if !$0.hasSucceeded { $0.stop(reason) } }
    case .exited: break
    }
  }

  /// Kills the job because a lease has run out. A job that has exited keeps its result, and still uploads its files.
  package func fence(_ reason: String) {
    fenceReason = fenceReason ?? reason
    switch state {
    case .preparing: stop(reason)
    case .running(let process): process.assumeIsolated { if !$0.hasSucceeded { $0.kill(reason) } }
    case .cancelled, .exited: break
    }
  }
}

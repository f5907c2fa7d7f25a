import EventLoop

/// How a job's process ended.
package enum JobEnding: Hashable, Sendable {
  case exited(Int64)
  case signalled(Int32)
  /// It exceeded its CPU limit, in seconds. The kernel sends SIGXCPU, then SIGKILL a second later if that is ignored; a
  /// SIGKILL may also have come from elsewhere.
  case outOfProcessorTime(limit: Int, signal: Int32)
  /// It exceeded its timeout.
  case timedOut
  /// It was stopped on request, for the given reason.
  case stopped(String)
  /// Its command could not be started.
  case notStarted(UVError)
  /// The OOM killer ended it: its control group hit its own limit, or the machine or an enclosing group ran out of
  /// memory.
  case outOfMemory(byOwnLimit: Bool)
  /// SIGKILL ended it or a command of its shell, and the OOM killer has meanwhile ended some process of its node.
  indirect case probablyOutOfMemory(JobEnding)
  /// The kernel killed it for using more memory than it declared.
  case overDeclaredMemory(bytes: Int)
  /// Its launcher was ended by this signal, so the job's outcome is unknown.
  case lost(signal: Int32)
}

import Glibc

/// The places at which tests kill a node. Optimised builds ignore the variable `HERO_TEST_MOVE_CRASH`.
enum MoveCrashPoint: String {
  // At each running node.
  case checked, paused, bound, stopping
  // At the node that the command calls.
  case proposed, allBound, committed
  // At each node after its restart.
  case restarted, amidFinishedJobs, finishedJobs, amidUnfinishedJobs, everything, urlWritten, configured, renamed

  func pass() {
    #if DEBUG
      if getenv("HERO_TEST_MOVE_CRASH").map({ String(cString: $0) }) == rawValue { raise(SIGKILL) }
    #endif
  }
}

import EventLoop

extension StartHolds.Cause {
  /// Classifies the error of a failed start. Returns `nil` if it is not a resource shortage.
  init?(_ error: UVError, of executor: ProcessExecutor) {
    guard error.isShortage else { return nil }
    self = .machine(code: error.code, user: executor.runsAsOtherUser ? executor.account?.uid : nil)
  }

}

import EventLoop

extension UVError {
  /// Whether a start failed for a temporary shortage of descriptors, processes, memory or disk space. Any other error is
  /// attributed to the job or its executor.
  package var isShortage: Bool {
    [Self.tryAgain, Self.tooManyFiles, Self.tooManyFilesInSystem, Self.outOfMemory, Self.noSpace, Self.quotaExceeded]
      .contains(code)
  }
}

@testable import JobModel
@testable import Runners

extension LeasedWork {
  /// Gives the job back, and returns whether that has been recorded.
  func release(_ lease: WorkLease) async -> Bool {
    guard close(lease, with: AttemptReport(.released)) else { return false }
    await waitUntilSettled()
    return isRecorded
  }
}

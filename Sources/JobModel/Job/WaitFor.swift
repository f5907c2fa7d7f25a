/// Which processes of a job must end before its attempt does.
package enum WaitFor: String, Hashable, Sendable, CaseIterable {
  /// The main process. Others are killed without a note.
  case main
  /// Every process, within the job's timeout.
  case all
}

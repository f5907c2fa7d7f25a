import JobModel
import JobStoreSupport

/// The outcome of a step whose SQL statement changed no row, determined by rereading the job's row.
enum StepResolution {
  /// The step counts as applied: it was sent before, and the response was lost.
  case done(JobRecord)
  case refused(JobStoreError)
  /// The row has changed since the step ran, so the step should be retried.
  case again

  /// - Parameters:
  ///   - found: the row as it is now, and the token of its last step; `nil` when there is none.
  ///   - isOurs: whether this process may change the job, because no other process owns its runner or runs it.
  init(_ step: PendingStep, found: (record: JobRecord, token: Int64)?, isOurs: Bool) {
    guard let found else {
      switch step.kind {
      case .create: self = isOurs ? .again : .refused(.fenced(step.id))
      case .delete where step.isInDoubt: self = .done(.deleted(step.id))
      default: self = .refused(.notFound(step.id))
      }
      return
    }
    if found.token == step.token {
      self = .done(found.record)
      return
    }
    switch step.kind {
    case .create: self = .refused(.conflict(step.id))
    case .delete: self = found.record.status == .running ? .refused(.wrongState(step.id, .running)) : .again
    case .transition(let transition):
      do throws(JobStoreError) {
        _ = try transition.apply(to: found.record)
        let lacksAttempt = step.ending?.isOfAttempt == true && found.record.status != .running
        self = isOurs && !lacksAttempt ? .again : .refused(.fenced(step.id))
      } catch {
        self = .refused(error)
      }
    }
  }
}

import JobModel

/// The caller that waits for a step, alone or as part of a list. Resume it once, on the loop.
package enum StepWaiter: Sendable {
  case single(CheckedContinuation<StepResult, Never>)
  case listed(StepList, index: Int)

  package func resume(returning result: StepResult) {
    switch self {
    case .single(let continuation): continuation.resume(returning: result)
    case .listed(let list, let index): list.set(result, at: index)
    }
  }
}

/// Collects the results of a list of steps, so that one task can wait for all.
package final class StepList: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.
  private var results: [StepResult]
  private var missing: Int
  private let continuation: CheckedContinuation<[StepResult], Never>

  package init(count: Int, _ continuation: CheckedContinuation<[StepResult], Never>) {
    (results, missing, self.continuation) = (Array(repeating: .failure(.cancelled), count: count), count, continuation)
    if count == 0 { continuation.resume(returning: []) }
  }

  fileprivate func set(_ result: StepResult, at index: Int) {
    results[index] = result
    missing -= 1
    if missing == 0 { continuation.resume(returning: results) }
  }
}

import JSONRPC
import Supervisor

// The response of `job.run` and `job.result`: a result is whole, or an error.

/// The optional parameters of `job.run` and `job.result`.
struct ResultTerms {
  /// `nil` waits without a limit.
  let waitSeconds: Int64?
  /// Whether a truncated, masked or repaired result is returned like a whole one.
  let allowsPartial: Bool

  init(_ params: Params) throws(JSONRPCError) {
    let hasLimit = params.optional("wait_seconds") != nil
    waitSeconds = hasLimit ? try params.int("wait_seconds", in: 0...86_400, default: 0) : nil
    allowsPartial = try params.bool("allow_partial", default: false)
  }
}

extension SupervisorAPI {
  /// Encodes a result, which is never a notice in place of the output.
  func response(_ result: JobResult, of id: JobID, _ terms: ResultTerms) async throws(JSONRPCError) -> JSON {
    guard case .success(let text) = result else { return .result(result) }
    if MessageText.isResultNotice(text), await registry.jobs.isNotice(result, of: id) {
      throw .responseTooBig(limit: maximumResponseBytes, hint: "read the output with job.logs")
    }
    if terms.allowsPartial { return .result(result) }
    let loss = try await mapErrors { () async throws(SupervisorError) in try await registry.jobs.loss(in: text, of: id)
    }
    if let loss { throw .partialResult(text, of: id, loss) }
    return .result(result)
  }
}

extension JSONRPCError {
  fileprivate static func partialResult(_ output: String, of id: JobID, _ loss: ResultLoss) -> JSONRPCError {
    let (problem, remedy) =
      switch loss.cause {
      case .outputTruncated:
        (
          "its output is truncated: \(loss.droppedBytes) bytes were dropped",
          "write data to an artifact, raise jobs.max_output_bytes"
        )
      case .outputMasked: ("a secret was replaced by *** in its output", "write data to an artifact")
      default: ("its output is not UTF-8", "read the bytes with job.logs")
      }
    let hint = "\(remedy), or pass allow_partial"
    return JSONRPCError(
      code: ErrorCode.responseTooBig, message: "Job \"\(id)\" completed, but \(problem); \(hint)",
      data: [
        "cause": .string(loss.cause.rawValue), "job": .string(id.rawValue), "status": "completed",
        "dropped_bytes": .int(loss.droppedBytes), "masked": .int(Int64(loss.masked)), "hint": .string(hint),
        "output": .string(output),
      ])
  }
}

import JSONRPC
import Supervisor
import Terminal

/// A completed job's result as the job produced it. The API returns text, in which invalid UTF-8 is replaced and a
/// marker stands for dropped bytes.
struct ExactResult {
  let bytes: [UInt8]
  /// How many bytes were dropped.
  var missing: Int64 = 0

  /// - Parameters:
  ///   - text: the result from the API; `nil` if it was too large for one response.
  ///   - stdout: read to its end if streaming has begun, or if the text may differ from the output.
  static func restore(
    _ text: String?, _ stdout: inout LiveCopy, from node: NodeConnection
  ) async throws(CommandFailure) -> ExactResult {
    let plain = ExactResult(bytes: Array((text ?? "").utf8))
    let unmarked = MessageText.removingCutMarker(from: plain.bytes).map {
      ExactResult(bytes: $0.bytes, missing: $0.missing)
    }
    if let text, unmarked == nil, !stdout.hasPrinted, !text.unicodeScalars.contains("\u{FFFD}") { return plain }
    try await stdout.readToEnd(from: node)
    let output = ExactResult(bytes: stdout.bytes, missing: stdout.missing)
    if text == nil { return output }
    if let unmarked {
      // A worker with a higher cap than its node returns more than the node keeps of its log.
      if stdout.log.dropped > 0 { return unmarked.missing < output.missing ? unmarked : output }
      // Either a worker function's return value was cut, or the job itself printed something like the marker.
      let job = try await node.details(ofJob: stdout.log.job)
      if job["truncated"] == .bool(true) { return unmarked }
    }
    return String(decoding: output.bytes, as: UTF8.self).utf8.elementsEqual(plain.bytes) ? output : plain
  }
}

/// The line for standard error after output in which secrets were replaced.
func maskWarning(job: String, count: Int64) -> String {
  "warning: \(MaskCounts.warning(about: "the output of job \(job)", count: Int(count)))".printableBelow + "\n"
}

extension CommandFailure {
  /// The failure of a command that has printed the output of a completed job; `nil` if that was whole.
  static func partial(_ job: String, missing: Int64, masked: Int64) -> CommandFailure? {
    var faults: [String] = []
    if missing > 0 { faults.append("its output is truncated: \(missing) bytes were dropped") }
    if masked > 0 {
      faults.append("a secret was replaced by *** in its output (\(masked == 1 ? "once" : "\(masked) times"))")
    }
    if faults.isEmpty { return nil }
    let remedy = masked > 0 ? ", which is not masked" : ", or raise jobs.max_output_bytes"
    return .failed(
      "job \(job) completed, but \(faults.joined(separator: ", and "))",
      hints: ["write data to an --artifact\(remedy)", "--allow-partial accepts this output"])
  }

  /// The message as a line of warning, for a failure that the user accepts.
  var asWarning: String { "warning: \(message.printableBelow)\n" }

  /// The failure of a command that could print only part of a job's output.
  static func truncated(_ job: String, missing: Int64) -> CommandFailure {
    .failed(
      "the output of job \(job) is truncated: \(missing) bytes were dropped",
      hints: ["raise jobs.max_output_bytes, or have the job write to a file"])
  }
}

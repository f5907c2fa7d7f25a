import JSONRPC
import Supervisor
import TLS

extension WorkOutcome {
  /// The outcome as parameters of `work.finish`.
  func members(of lease: WorkLease, _ usage: ResourceUsage?) -> JSONObject {
    var members: JSONObject =
      switch result {
      case .success(let text): ["success": .string(text)]
      case .error(let text): ["error": .string(text)]
      }
    if let exitStatus { members["exit_status"] = .int(exitStatus) }
    if let cause { members["cause"] = .string(cause.rawValue) }
    members["lease"] = .string(lease.text)
    members["cpu_seconds"] = usage?.cpuSeconds.map { .double($0) }
    members["peak_memory_bytes"] = usage?.peakMemoryBytes.map { .int(Int64($0)) }
    members["masked"] = usage?.masked?.json
    members["output_times"] = usage?.times?.json
    members["leftovers"] = isSuccess ? usage?.leftovers?.json : nil
    return members
  }
}

extension LeaseEnd {
  /// A window's report as an element of `work.exchange`. It is a success or a release.
  var listed: JSON {
    guard case .finished(let outcome) = report.end else { return ["lease": .string(lease.text), "released": true] }
    var members = outcome.members(of: lease, report.usage)
    members["seconds"] = report.duration.map { .double($0 / .seconds(1)) }
    if !report.unstored.isEmpty, let output = report.output {
      members["output"] = [
        "encoding": "base64", "stdout": .string(Base64.encode(output.stdout)),
        "stderr": .string(Base64.encode(output.stderr)),
      ]
    }
    return .object(members)
  }
}

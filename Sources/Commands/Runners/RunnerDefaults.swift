import JSONRPC
import Supervisor
import Terminal

// What applies to a job that names no runner or no timeout.

extension NodeConnection {
  /// Returns the runner `default`, if it exists and the key may use it.
  func defaultRunner() async throws(CommandFailure) -> JSON? {
    try await call("list_runners", .array([])).elements.first { $0 == .string("default") }
  }

  /// Gives the default runner to a job that has none.
  func completeRunner(of job: inout JSONObject) async throws(CommandFailure) {
    guard job["runner"] == nil else { return }
    guard let runner = try await defaultRunner() else {
      throw .usage(
        "--runner is required, because no runner named \"default\" is available",
        hints: [CommandFailure.createDefaultRunner, "`hero-supervisor runner list` shows the runners"])
    }
    job["runner"] = runner
  }

  /// Describes a job's timeout. The runner may be gone or unreachable, which is no error.
  func timeoutText(of job: JSON) async -> String {
    if let own = job["timeout"]?.doubleValue, own > 0 { return TimeoutText.text(own) }
    let settings = try? await silent.call("runner.get", ["name": .string(job[cell: "runner"])], timeout: .seconds(5))
    guard let seconds = settings?["default_timeout_seconds"]?.doubleValue else { return "runner default" }
    return "\(seconds > 0 ? TimeoutText.text(seconds) : "none") (runner default)"
  }
}

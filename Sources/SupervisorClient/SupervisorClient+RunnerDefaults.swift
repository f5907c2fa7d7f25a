import JSONRPC

/// The settings that new runners get unless their creator names others.
public struct DefaultRunnerSettings: Hashable, Sendable {
  /// Where their jobs run, such as `"cluster"`; `nil` if it is not set.
  public var workers: String?
  /// How many jobs each may run at a time; `nil` if it is not set.
  public var concurrency: Int?

  /// Without arguments, nothing is set.
  public init(workers: String? = nil, concurrency: Int? = nil) {
    (self.workers, self.concurrency) = (workers, concurrency)
  }
}

extension SupervisorClient {
  /// Returns the cluster's defaults for new runners.
  public func runnerDefaults() async throws(ClientError) -> DefaultRunnerSettings {
    let result = try await call("runner.defaults", .object(JSONObject()))
    return DefaultRunnerSettings(
      workers: result["workers"]?.stringValue, concurrency: result["concurrency"]?.intValue.map { Int($0) })
  }

  /// Replaces the cluster's defaults for new runners, which needs an admin key. Existing runners keep their settings.
  public func setRunnerDefaults(_ defaults: DefaultRunnerSettings) async throws(ClientError) {
    var fields: JSONObject = ["reset": true]
    if let workers = defaults.workers { fields["workers"] = .string(workers) }
    if let concurrency = defaults.concurrency { fields["concurrency"] = .int(Int64(concurrency)) }
    _ = try await call("runner.set_defaults", .object(fields))
  }
}

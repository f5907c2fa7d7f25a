import JSONRPC
import JobFiles

/// A stored job or pipeline.
public struct StoredTemplate: Hashable, Sendable {
  /// A value that the caller supplies.
  public struct Parameter: Hashable, Sendable {
    /// The name of the environment variable.
    public let name: String
    /// `nil` if the parameter is required.
    public let defaultValue: String?
    /// The only valid values, if it has such a list.
    public let choices: [String]?
    /// A regular expression that the whole value must match.
    public let pattern: String?
  }

  /// Identifies it in the cluster.
  public let name: String
  /// The runners that its jobs use.
  public let runners: [String]
  /// In the order of their declaration.
  public let parameters: [Parameter]
  /// All fields of the response. Those of a listed template lack `job` and `steps`.
  public let fields: JSON

  fileprivate init(_ json: JSON) {
    fields = json
    name = json["name"]?.stringValue ?? ""
    runners = json["runners"]?.strings ?? []
    parameters = (json["params"]?.objectValue?.members ?? []).map { key, value in
      Parameter(
        name: key, defaultValue: value["default"]?.stringValue, choices: value["choices"]?.strings,
        pattern: value["pattern"]?.stringValue)
    }
  }
}

/// A run of a template that has been accepted.
public struct StartedRun: Hashable, Sendable {
  /// The job that stands for the whole run in `job.result`, `job.stop` and `job.retry`.
  public let id: String
  /// The ids of the jobs that do the work, in dependency order.
  public let jobs: [String]
}

extension SupervisorClient {
  /// Creates or replaces a template.
  /// - Parameter definition: the other fields of `template.set`.
  @discardableResult
  public func setTemplate(_ name: String, _ definition: JSONObject) async throws(ClientError) -> StoredTemplate {
    var fields = definition
    fields["name"] = .string(name)
    return StoredTemplate(try await call("template.set", .object(fields)))
  }

  /// Returns a template with its job or steps.
  public func template(_ name: String) async throws(ClientError) -> StoredTemplate {
    StoredTemplate(try await call("template.get", ["name": .string(name)]))
  }

  /// Returns the templates that the key may access, sorted by name.
  public func templates() async throws(ClientError) -> [StoredTemplate] {
    let result = try await call("template.list", .object(JSONObject()))
    return (result["templates"]?.arrayValue ?? []).map { StoredTemplate($0) }
  }

  /// Deletes a template, but not its runs.
  public func deleteTemplate(_ name: String) async throws(ClientError) {
    _ = try await call("template.delete", ["name": .string(name)])
  }

  /// Starts a run without waiting for it.
  /// - Parameter id: calls with the same id run once.
  public func runTemplate(_ name: String, parameters: [String: String] = [:], id: String? = nil)
    async throws(ClientError) -> StartedRun
  {
    try await runTemplate(name, parameters: parameters, id: id, options: [:])
  }

  /// Starts a run with further fields of `template.run`, such as `priority`, `run_at` and `after`.
  public func runTemplate(_ name: String, parameters: [String: String] = [:], id: String? = nil, options: JSONObject)
    async throws(ClientError) -> StartedRun
  {
    var values = JSONObject()
    for (key, value) in parameters { values[key] = .string(value) }
    var fields = options
    (fields["name"], fields["params"]) = (.string(name), .object(values))
    if let id { fields["id"] = .string(id) }
    let result = try await call("template.run", .object(fields))
    return StartedRun(
      id: result["id"]?.stringValue ?? "", jobs: (result["jobs"]?.arrayValue ?? []).compactMap { $0["id"]?.stringValue }
    )
  }
}

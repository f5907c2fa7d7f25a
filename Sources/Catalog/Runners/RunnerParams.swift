import ExactText
import JSONRPC
import JobModel

extension Params {
  /// Applies the call's settings on top of `present`. A null value clears an override.
  package func runnerOverrides(over present: RunnerOverrides) throws(JSONRPCError) -> RunnerOverrides {
    var overrides = present
    for name in RunnerOverrides.fields where object[name] != nil {
      switch ExactText(name) {
      case "concurrency": overrides.concurrency = try optionalInt(name, in: 1...10_000)
      case "executors": overrides.executors = try executorNames()
      case "on_node_loss": overrides.onNodeLoss = try choice(name, expected: #""requeue" or "fail""#)
      case "default_timeout_seconds":
        // At most one year.
        overrides.defaultTimeoutSeconds = try seconds(name, in: 0...31_536_000)
      case "workers": overrides.workers = try choice(name, expected: #""local", "cluster", "remote" or "both""#)
      case "lease_seconds": overrides.leaseSeconds = try wholeSeconds(name, in: JobLease.lengths)
      case "require": overrides.required = try nodeTerms(name)
      case "prefer": overrides.preferred = try nodeTerms(name)
      case "resources": overrides.resources = try resources()
      case "max_resources": overrides.maxResources = try resources(name)
      case "rate": overrides.rate = try startRate()
      case "max_attempts": overrides.retry.maxAttempts = try attemptLimit(name)
      case "retry_on": overrides.retry.conditions = try retryConditions(name)
      // Only "backoff" remains.
      default: overrides.retry.backoff = try backoff(name)
      }
    }
    return overrides
  }

  /// Parses the conditions on node labels in the field `require` or `prefer`.
  func nodeTerms(_ name: String) throws(JSONRPCError) -> [NodeTerm]? {
    let expected = "a list of at most 8 labels such as \"gpu\", \"!spot\", \"arch=arm64\" or \"zone!=east\""
    return try list(name, count: 0...8, expected: expected) { $0.stringValue.flatMap { NodeTerm($0) } }
  }

  /// The field `executors`.
  package func executorNames() throws(JSONRPCError) -> Set<ExecutorName>? {
    let expected = "a list of names of executors, at least one"
    let names = try list("executors", count: 1...Self.maximumListItems, expected: expected) {
      $0.stringValue.flatMap { try? ExecutorName($0) }
    }
    return names.map { Set($0) }
  }
}

extension RunnerOverrides {
  /// The names of the settings that a call may override.
  package static let fields = [
    "concurrency", "executors", "on_node_loss", "max_attempts", "retry_on", "backoff", "default_timeout_seconds",
    "workers", "lease_seconds", "rate", "require", "prefer", "resources", "max_resources",
  ]

  /// The settings that are set.
  package var members: [(key: String, value: JSON)] {
    var object = JSONObject()
    object["concurrency"] = concurrency.map { .int(Int64($0)) }
    object["executors"] = executors.map { .array($0.sorted().map { .string($0.rawValue) }) }
    object["on_node_loss"] = onNodeLoss.map { .string($0.rawValue) }
    object["default_timeout_seconds"] = defaultTimeoutSeconds.map { .double($0) }
    object["workers"] = workers.map { .string($0.rawValue) }
    object["lease_seconds"] = leaseSeconds.map { .int(Int64($0)) }
    object["rate"] = rate?.json
    object["require"] = required.map { .array($0.map { .string($0.text) }) }
    object["prefer"] = preferred.map { .array($0.map { .string($0.text) }) }
    object["resources"] = resources?.json
    object["max_resources"] = maxResources?.json
    object["max_attempts"] = retry.maxAttempts.map { .int(Int64($0)) }
    object["retry_on"] = retry.conditions?.json
    object["backoff"] = retry.backoff?.json
    return object.members
  }
}

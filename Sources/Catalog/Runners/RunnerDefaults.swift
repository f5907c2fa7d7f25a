import ExactText
import JSONRPC
import JobModel

/// The settings that a new runner gets unless its creator names others. It keeps them when the defaults change.
package struct RunnerDefaults: Hashable, Sendable {
  var workers: RunnerWorkers?
  var concurrency: Int?

  package static let fields = ["workers", "concurrency"]
  /// The name of their record, and of their entry in the changes of `apply`.
  package static let name = "cluster"

  var isEmpty: Bool { workers == nil && concurrency == nil }

  /// They are parsed and stored like a runner's own settings.
  var overrides: RunnerOverrides {
    var overrides = RunnerOverrides()
    (overrides.workers, overrides.concurrency) = (workers, concurrency)
    return overrides
  }

  /// Has every field, with null for one that is not set.
  package var json: JSONObject {
    [
      "workers": workers.map { JSON.string($0.rawValue) } ?? JSON.null,
      "concurrency": concurrency.map { JSON.int(Int64($0)) } ?? JSON.null,
    ]
  }
}

extension RunnerDefaults {
  init(_ overrides: RunnerOverrides) { self.init(workers: overrides.workers, concurrency: overrides.concurrency) }

  /// Applies a call's fields on top of these. A null value clears a default.
  func changed(by params: Params) throws(JSONRPCError) -> RunnerDefaults {
    RunnerDefaults(try params.runnerOverrides(over: overrides))
  }
}

extension RunnerDefaults: Definition {
  var key: ExactText { ExactText(Self.name) }
  var runners: [RunnerName] { [] }
  var definition: JSON { .object(JSONObject(members: overrides.members)) }
}

extension RunnerOverrides {
  /// Remembers the defaults, and uses them for the settings that are not set.
  func inheriting(_ defaults: RunnerDefaults) -> RunnerOverrides {
    var overrides = self
    overrides.inherited = defaults
    overrides.workers = workers ?? defaults.workers
    overrides.concurrency = concurrency ?? defaults.concurrency
    return overrides
  }
}

import ExactText
import Gossip
import JSONRPC
import Supervisor

/// The runners and schedules that a call of `config.apply` asks for, each valid by itself.
struct Definitions {
  /// The name under which they are applied.
  struct Owner: Name {
    let rawValue: String
    init(trusted: String) { rawValue = trusted }
  }

  struct Runner: Hashable {
    let name: RunnerName
    let queue: QueueName
    /// Never paused, since a pause is not part of a definition.
    let overrides: RunnerOverrides
  }

  let owner: Owner
  private(set) var runners: [Runner] = []
  private(set) var schedules: [Schedule] = []

  private static let maximumEntries = 2000

  init(_ params: Params, at now: Int64) throws(JSONRPCError) {
    owner = try params.name("name")
    for entry in try Self.entries("runners", params, fields: ["queue", "node"] + RunnerOverrides.fields) {
      let name: RunnerName = try entry.name("name")
      var overrides = try entry.runnerOverrides(over: RunnerOverrides())
      if let node = try entry.optionalString("node") {
        guard let term = NodeTerm("node=\(node)") else { throw entry.invalid("node", expected: "a node's name") }
        overrides.preferred = [term] + (overrides.preferred ?? [])
      }
      guard overrides.text.utf8.count <= Record.maximumBodyBytes - "\npaused=1".utf8.count else {
        throw .invalidParams(field: entry.path, expected: "settings that together take less than 1 KiB")
      }
      let queue: QueueName = try entry.optionalName("queue") ?? QueueName(trusted: name.rawValue)
      runners.append(Runner(name: name, queue: queue, overrides: RunnerOverrides(text: overrides.text)))
    }
    for entry in try Self.entries("schedules", params, fields: ["job"] + Schedule.fields) {
      let schedule = try entry.schedule(named: try entry.name("name"), over: nil, at: now)
      try entry.refuseMisleadingCron(of: schedule)
      do throws(JSONRPCError) { _ = try schedule.checkedBody() } catch {
        throw .invalidParams(field: entry.field("job"), expected: error.data?["expected"]?.stringValue ?? error.message)
      }
      schedules.append(schedule)
    }
  }

  private static func entries(_ key: String, _ params: Params, fields: [String]) throws(JSONRPCError) -> [Params] {
    let expected = "a list of at most \(maximumEntries) objects, each with a name"
    let objects = try params.list(key, count: 0...maximumEntries, expected: expected) { $0.objectValue } ?? []
    let entries = objects.enumerated().map { Params($1, path: params.field("\(key)[\($0)]")) }
    var names: Set<ExactText> = []
    for entry in entries {
      try entry.refuseOthers(than: ["name"] + fields)
      guard names.insert(ExactText(try entry.string("name"))).inserted else {
        throw entry.invalid("name", expected: "a name that no earlier entry has")
      }
    }
    return entries
  }
}

extension Definitions.Runner {
  /// The queue and the settings that are set.
  var json: JSON {
    var object: JSONObject = ["queue": .string(queue.rawValue)]
    object["concurrency"] = overrides.concurrency.map { .int(Int64($0)) }
    object["executors"] = overrides.executors.map { .array($0.sorted().map { .string($0.rawValue) }) }
    object["on_node_loss"] = overrides.onNodeLoss.map { .string($0.rawValue) }
    object["default_timeout_seconds"] = overrides.defaultTimeoutSeconds.map { .double($0) }
    object["workers"] = overrides.workers.map { .string($0.rawValue) }
    object["lease_seconds"] = overrides.leaseSeconds.map { .int(Int64($0)) }
    object["rate"] = overrides.rate?.json
    object["require"] = overrides.required.map { .array($0.map { .string($0.text) }) }
    object["prefer"] = overrides.preferred.map { .array($0.map { .string($0.text) }) }
    return .object(JSONObject(members: object.members + overrides.retry.members))
  }
}

import ExactText
import JSON
import NodeSettings
import Supervisor
import TLS
import Terminal

/// What must agree between a running node and its next program. That program prints its terms as JSON.
struct RestartTerms: Sendable {
  let version: String
  private let handovers: [Int]
  /// The settings that running processes, peers and the store depend on, by name.
  private let settings: JSONObject
  /// How each executor isolates its processes, which cannot change while they run.
  private let executors: JSONObject
  /// Digests of the cluster keys.
  private let keys: [String]

  init(_ configuration: NodeConfiguration, _ executors: Executors) {
    (version, handovers) = (Program.version, Handover.readableVersions)
    let (api, cluster) = (configuration.api, configuration.cluster)
    let store = if case .sqlite(let path) = configuration.store { path } else { "postgres" }
    settings = [
      "the node's name": .string(configuration.nodeName.rawValue),
      "the data directory": .string(configuration.dataDirectory), "store": .string(store),
      "api.listen": .string("\(api.listen)"), "api.tls": .bool(api.tls != nil),
      "api.tls.client_ca": .bool(api.tls?.clientCA != nil),
      "cluster.name": .string("\(cluster.options.cluster)"),
      "cluster.listen": .string(cluster.isConfigured ? "\(cluster.listen)" : ""),
      "cluster.advertise": .string(cluster.advertise.map { "\($0)" } ?? ""),
      "jobs.control_groups": .string("\(configuration.jobs.controlGroups)"),
      "the set of cgroup controllers that limits need": JSON(strings: executors.controllers.sorted()),
    ]
    // A new file in a private directory is hidden already.
    let paths = Set(configuration.privatePaths)
    let hidden = paths.filter { path in !paths.contains { path.hasPrefix("\($0)/") && !path.contains("/../") } }
    var described = JSONObject()
    // Automatic confinement applies only to new processes, so it keeps no program from taking over.
    let configured = executors.asConfigured
    for name in executors.names {
      guard case .process(let executor)? = configured[name] else { continue }
      let own = executor.configuration
      let hidesPaths = executor.isolation != .unconfined && executor.isolation != .otherUser
      described[name.rawValue] = [
        "isolation": .string(executor.isolation.rawValue), "user": .string(own.user ?? ""),
        "wrapper": JSON(strings: own.wrapper), "payload": .string(own.payload.rawValue),
        "sandbox": own.sandbox.map { [.bool($0.hasNetwork), JSON(strings: $0.readablePaths.sorted())] } ?? .null,
        "private paths": JSON(strings: hidesPaths ? hidden.sorted() : []),
      ]
    }
    self.executors = described
    keys = Self.digests(of: cluster.keys.reveal())
  }

  private static func digests(of keys: [[UInt8]]) -> [String] {
    keys.map { SHA256.digest(Array("restart in place\n".utf8) + $0).hexadecimal }
  }

  /// Throws if a program with these terms could not talk to peers that accept `running`.
  func requireCommonKey(with running: [[UInt8]]) throws(RestartRefusal) {
    guard Set(keys).isDisjoint(with: Self.digests(of: running)) else { return }
    throw RestartRefusal(
      "cluster.keys has none of the keys in use, so the node would lose its peers; add the new key on every node before "
        + "you remove the old one")
  }

  init?(_ json: JSON) {
    guard let version = json["version"]?.stringValue, let handovers = json["handovers"]?.arrayValue,
      let settings = json["settings"]?.objectValue, let executors = json["executors"]?.objectValue,
      let keys = json["keys"]?.strings
    else { return nil }
    (self.version, self.settings, self.executors) = (version, settings, executors)
    self.keys = keys
    self.handovers = handovers.compactMap { $0.intValue.map { Int($0) } }
  }

  var json: JSON {
    [
      "version": .string(version), "handovers": .array(handovers.map { .int(Int64($0)) }),
      "settings": .object(settings), "executors": .object(executors), "keys": JSON(strings: keys),
    ]
  }

  /// Throws unless a program with the terms `next` can take over. It may have more terms than this one.
  func admit(_ next: RestartTerms, using used: Set<ExecutorName>) throws(RestartRefusal) {
    func refusal(_ reason: String) -> RestartRefusal { RestartRefusal(reason, needsFullRestart: true) }
    guard next.handovers.contains(Handover.version) else {
      throw refusal("\(next.version) cannot take over from \(version)")
    }
    for (name, value) in settings.members where next.settings[name] != value { throw refusal("\(name) has changed") }
    for name in used.sorted().map(\.rawValue) {
      guard let own = executors[name]?.objectValue else { continue }
      guard let new = next.executors[name] else { throw refusal("executor \(name) is in use, and was removed") }
      for (trait, value) in own.members where new[trait] != value {
        throw refusal("executor \(name) is in use, and cannot change its \(trait)")
      }
    }
  }
}

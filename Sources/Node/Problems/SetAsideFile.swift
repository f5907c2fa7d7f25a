import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC
import Logging
import NodeSettings
import Supervisor

/// `set-aside.jsonl`: the definitions that this node still had, long after the cluster had deleted them. It is a
/// problem until the operator removes the file.
actor SetAsideFile {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let node: NodeName
  private let path: String
  private let logger: Logger
  private var unwritten: [JSON] = []
  /// Whether the file may exist. Only then is the disk read.
  private var mayExist = true

  init(_ configuration: NodeConfiguration, on loop: EventLoop, logger: Logger) {
    self.loop = loop
    self.logger = logger
    node = configuration.nodeName
    path = "\(configuration.dataDirectory)/set-aside.jsonl"
  }

  /// Saves what `keeper` has set aside since the last call, and reports the file.
  func update(from keeper: RecordKeeper) async -> [Problem] {
    for record in await keeper.takeSetAside() {
      guard let entry = describe(record) else { continue }
      logger.warning(
        "a definition was deleted while this node was away, and is set aside",
        metadata: ["kind": "\(entry["kind"]?.stringValue ?? "")", "name": "\(entry["name"]?.stringValue ?? "")"])
      unwritten.append(entry)
    }
    guard mayExist || !unwritten.isEmpty else { return [] }
    let entries = unwritten
    unwritten = []
    do {
      mayExist = try await loop.blocking { [path] in try Self.append(entries, to: path) }
    } catch {
      unwritten += entries
    }
    guard mayExist else { return [] }
    return [
      Problem(
        .recordsSetAside, subject: node.rawValue,
        cause: "it returned after a long absence with definitions that had been deleted; they are not in effect",
        remedy: "review \(path) on that node, then delete the file")
    ]
  }

  /// Returns whether the file exists. Blocking.
  private static func append(_ entries: [JSON], to path: String) throws -> Bool {
    let exists = DataDirectory.exists(path)
    if entries.isEmpty { return exists }
    let earlier: [UInt8] = try exists ? FileBytes.read(path).bytes : []
    let lines: String = entries.map { "\($0.text)\n" }.joined()
    try DurableFile.write(earlier + Array(lines.utf8), to: path)
    return true
  }

  /// Returns `nil` for a record that only annotates a definition. A deleted secret's value is not kept.
  private func describe(_ record: Record) -> JSON? {
    let name = record.name.rawValue
    switch record.kind {
    case .schedule:
      guard let key = try? ScheduleName(name), let schedule = Schedule(name: key, body: record.body) else { return nil }
      return ["kind": "schedule", "name": .string(name), "definition": schedule.definition]
    case .runnerSettings:
      return [
        "kind": "runner", "name": .string(name), "settings": .string(String(decoding: record.body, as: UTF8.self)),
      ]
    case .template:
      guard let template = Template(record) else { return nil }
      return ["kind": "template", "name": .string(name), "definition": .object(template.members)]
    case .webhook: return ["kind": "webhook", "name": .string(name)]
    case .secret:
      guard let secret = StoredSecret(body: record.body) else { return nil }
      return ["kind": "secret", "name": .string(secret.name), "runner": .string(secret.runner.rawValue)]
    default: return nil
    }
  }
}

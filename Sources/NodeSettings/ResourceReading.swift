import JSONRPC
import JobModel

extension SettingKind<ResourceAmounts> {
  /// What each job of a runner needs.
  static let resourceRequest = SettingKind(
    expected: ResourceReading.expected,
    read: { ResourceReading.read($0, at: $1, $2, isNode: false)?.amounts }, show: { $0.json })
}

extension SettingKind<NodeResources> {
  static let nodeResources = SettingKind(
    expected: ResourceReading.expected, read: { ResourceReading.read($0, at: $1, $2, isNode: true) },
    show: { resources in
      var object = resources.amounts.json.objectValue ?? JSONObject()
      for (name, items) in resources.items where name != ResourceAmounts.gpus || !resources.countsGPUs {
        object[name] = JSON.array(items.map { JSON.string($0) })
      }
      return .object(object)
    })
}

private enum ResourceReading {
  static let expected = #"an object such as {"cpus": 4, "memory": "8GiB", "gpus": 1}"#

  static func read(_ given: SettingNode, at path: String, _ findings: ConfigurationFindings, isNode: Bool)
    -> NodeResources?
  {
    var node = given
    if case .text(let text) = given.value { node = SettingNode.parsedText(text, source: given.source) ?? given }
    guard case .object(let members) = node.value else {
      findings.problem(path, node.syntaxProblem ?? "expected \(expected), got \(node.shown)", node.source)
      return nil
    }
    var resources = NodeResources()
    for (name, member) in members where !member.isNull {
      if let problem = add(member, as: name, to: &resources, isNode: isNode) {
        findings.problem("\(path).\(name)", problem, member.source)
      }
    }
    return resources
  }

  /// Returns what is wrong, if anything.
  private static func add(_ node: SettingNode, as name: String, to resources: inout NodeResources, isNode: Bool)
    -> String?
  {
    let isDetected = name == ResourceAmounts.cpus || name == ResourceAmounts.memory
    var text = node.asString ?? node.shown
    if isNode, !isDetected, case .list(let elements) = node.value {
      let items = elements.compactMap { item($0) }
      guard Set(items).count == elements.count, items.count <= NodeResources.maximumItems else {
        return
          "expected up to \(NodeResources.maximumItems) different names without commas or spaces, such as [\"0\", \"1\"]"
      }
      resources.items[name] = items
      text = String(items.count)
    }
    do throws(ResourceAmounts.Invalid) { try resources.amounts.set(name, to: text) } catch {
      return "expected \(error.expected), got \(node.shown)"
    }
    guard isNode else { return nil }
    let amount = resources.amounts[name]
    if name == ResourceAmounts.gpus, resources.items[name] == nil {
      resources.items[name] = (0..<amount).map { String($0) }
      resources.countsGPUs = true
    }
    return isDetected && amount == 0 ? "must not be 0; set jobs.slots to 0 for a node that executes no jobs" : nil
  }

  private static func item(_ node: SettingNode) -> String? {
    guard let text = node.asString ?? node.asInt.map({ String($0) }), (1...100).contains(text.utf8.count) else {
      return nil
    }
    return text.utf8.allSatisfy { $0 > 0x20 && $0 != UInt8(ascii: ",") } ? text : nil
  }
}

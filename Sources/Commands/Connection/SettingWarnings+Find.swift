import ExactText
import JSONRPC
import Supervisor
import Terminal

extension SettingWarnings {
  /// Runs `search`, and again with the settings and secrets of any runners that it has asked for.
  /// - Parameter given: the runners of a file, whose settings replace the stored ones.
  static func find(
    _ spelling: Spelling, on node: NodeConnection?, runners given: [ExactText: JSONObject] = [:],
    isLocalFile: @escaping (String) -> Bool = LocalFileHint.isFile, _ search: (SettingWarnings) -> [String]
  ) async -> [String] {
    var (wanted, runners): (Set<ExactText>, [ExactText: JSONObject]) = ([], given)
    var (withSecrets, secrets): (Set<ExactText>, [ExactText: [String]]) = ([], [:])
    let finder = SettingWarnings(spelling, isLocalFile: isLocalFile, localOffset: TimeText.systemOffset) {
      if given[ExactText($0)] == nil { wanted.insert(ExactText($0)) }
      return runners[ExactText($0)]
    } secrets: {
      withSecrets.insert(ExactText($0))
      return secrets[ExactText($0)]
    }
    let found = search(finder)
    if node == nil || wanted.isEmpty && withSecrets.isEmpty { return found }
    for name in wanted {
      guard let settings = await node?.lookUp("runner.get", name: name.rawValue) else { break }
      runners[name] = settings.objectValue
    }
    for name in withSecrets {
      guard let list = await node?.lookUp("secret.list", ["runner": .string(name.rawValue)]) else { break }
      secrets[name] = list.elements.map { $0[cell: "name"] }
    }
    return search(finder)
  }
}

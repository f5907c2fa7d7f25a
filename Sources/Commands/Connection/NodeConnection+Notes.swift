import ExactText
import JSONRPC
import Supervisor
import Terminal

// Lookups for notes and warnings. None may fail a command, or hold it up for long.

extension NodeConnection {
  /// Returns `nil` if the call fails or is slow.
  func lookUp(_ method: String, _ params: JSON) async -> JSON? {
    guard let answer = try? await silent.answer(to: method, params, timeout: .seconds(2)) else { return .none }
    return answer.result
  }

  func lookUp(_ method: String, name: String) async -> JSON? { await lookUp(method, ["name": .string(name)]) }

  func settingWarnings(_ spelling: SettingWarnings.Spelling = .flags, _ search: (SettingWarnings) -> [String]) async
    -> [String]
  {
    await SettingWarnings.find(spelling, on: self, search)
  }

  /// Prints the warnings about a definition that were not true of it before.
  /// - Parameter shown: the node's own warnings, which the caller prints.
  func warn(about entry: JSONObject, of kind: DefinitionKind, before: JSON? = .none, except shown: [String] = []) async
  {
    let warnings = await settingWarnings { finder in
      let found = finder.about(entry, of: kind)
      let known = found.isEmpty ? [] : before?.objectValue.map { finder.about($0, of: kind) } ?? []
      return found.filter { text in !known.containsExactly(text) && !shown.contains { text.hasSuffix($0) } }
    }
    StandardStreams.warn(warnings)
  }
}

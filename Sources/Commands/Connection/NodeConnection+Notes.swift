import ExactText
import JSONRPC
import Supervisor
import SupervisorClient
import Terminal

// Lookups for notes and warnings. None may fail a command, or hold it up for long.

extension NodeConnection {
  /// Returns `nil` if the call fails or is slow.
  func lookUp(_ method: String, _ params: JSON) async -> JSON? {
    guard let answer = try? await silent.answer(to: method, params, timeout: .seconds(2)) else { return .none }
    return answer.result
  }

  func lookUp(_ method: String, name: String) async -> JSON? { await lookUp(method, ["name": .string(name)]) }

  /// Lookups use up a key's rate limit, also for the next command of a script. So a call waits for that limit.
  static func pauseForRateLimit(after error: ClientError) -> Duration? {
    guard case .rpc(ErrorCode.unavailable, _, let data?) = error, MessageText.isKeyRateLimit(data[cell: "reason"]),
      let milliseconds = data["retry_after_ms"]?.integerValue, (0...1000).contains(milliseconds)
    else { return nil }
    return .milliseconds(milliseconds + 5)
  }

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

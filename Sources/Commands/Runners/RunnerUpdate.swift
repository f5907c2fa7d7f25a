import JSONRPC
import Supervisor
import Terminal

/// Reports a change of a runner's settings. It is made before the change, to read the old ones.
struct RunnerUpdate {
  private let name: String
  /// The result of `runner.get`, with the `owner` that only the runner's status has.
  private var before: JSON?

  init(of name: String, on node: NodeConnection) async {
    self.name = name
    guard var settings = await node.lookUp("runner.get", name: name)?.objectValue else { return }
    settings["owner"] = await node.lookUp("get_runner_status", ["actor_id": .string(name)])?["owner"]
    before = .object(settings)
  }

  func changesRelease(to settings: JSON) -> Bool { before != nil && before?["release"] != settings["release"] }

  /// - Parameters:
  ///   - given: the parameters of the change, with the runner's `name`.
  ///   - settings: the result of `runner.get` afterwards.
  func report(_ given: JSONObject, _ retry: RetryFlags, settings: JSON?) {
    UpdateReport("runner \(name)").print(from: before, to: settings, fields: RunnerOverrides.fields + Release.fields)
    let finder = SettingWarnings(.flags, runner: { _ in settings?.objectValue })
    StandardStreams.warn(finder.about(given, of: .runner))
    guard retry.impliesConditions, given["reset"] == nil else { return }
    let replaced = finder.replacedConditions(before?["retry_on"], of: "runner \(name)", by: given["retry_on"])
    StandardStreams.warn([replaced].compactMap(\.self))
  }
}

import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `--resource`, for runners and services.
struct ResourceFlags: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "What each job or copy needs, such as cpus=4, memory=8GiB or gpus=1; 0 removes it. Repeatable.",
      valueName: "name=amount"))
  var resource: [String] = []

  /// Sets `resources` to the flags on top of `present`, if there are any.
  func add(to params: inout JSONObject, over present: JSON?) throws(CommandFailure) {
    if resource.isEmpty { return }
    params["resources"] = present
    try params.add(resource, to: "resources", flag: "--resource", form: "NAME=AMOUNT")
    var amounts = ResourceAmounts()
    for (name, value) in params["resources"]?.objectValue?.members ?? [] {
      let text = value.stringValue ?? value.text
      do throws(ResourceAmounts.Invalid) { try amounts.set(name, to: text) } catch {
        throw .usage("--resource: expected \(error.expected), got \(quoted("\(name)=\(text)"))")
      }
    }
  }

  /// Formats the `resources` of a response.
  static func text(_ resources: JSON) -> String {
    let members = resources.objectValue?.members ?? []
    return members.map { "\($0.key)=\(ResourceAmounts.text($0.value, of: $0.key))" }.joined(separator: ", ")
  }
}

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
    try params.add(amounts: resource, to: "resources", flag: "--resource")
  }

  /// Formats the `resources` of a response.
  static func text(_ resources: JSON) -> String {
    let members = resources.objectValue?.members ?? []
    return members.map { "\($0.key)=\(ResourceAmounts.text($0.value, of: $0.key))" }.joined(separator: ", ")
  }
}

extension JSONObject {
  /// Adds the values of a flag such as `--resource` to the amounts in a field.
  mutating func add(amounts pairs: [String], to field: String, flag: String) throws(CommandFailure) {
    try add(pairs, to: field, flag: flag, form: "NAME=AMOUNT")
    _ = try ResourceAmounts(self[field], of: flag)
  }
}

extension ResourceAmounts {
  /// Parses an object of amounts.
  /// - Parameter source: what an error names.
  init(_ json: JSON?, of source: String) throws(CommandFailure) {
    self.init()
    for (name, value) in json?.objectValue?.members ?? [] {
      let text = value.stringValue ?? value.text
      do throws(Invalid) { try set(name, to: text) } catch {
        throw .usage("\(source): expected \(error.expected), got \(quoted("\(name)=\(text)"))")
      }
    }
  }
}

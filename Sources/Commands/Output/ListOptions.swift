import ArgumentParser
import JSONRPC
import Terminal

/// The output format of a list: a table, or a machine-readable form.
struct ListOptions: ParsableArguments {
  enum Form: String, ExpressibleByArgument, CaseIterable { case wide, json, jsonl, name }

  @Option(
    name: [.customShort("o"), .customLong("output")],
    help: "The format: wide (all columns), json, jsonl (one object per line) or name (names only).")
  var form: Form?
  @Flag(name: .shortAndLong, help: "Print names only (same as -o name).") var quiet = false

  func validate() throws {
    if quiet, let form, form != .name {
      throw ValidationError("--quiet cannot be combined with --output \(form.rawValue)")
    }
  }

  var isWide: Bool { form == .wide }
  var isNamesOnly: Bool { quiet || form == .name }
  /// Whether JSON is wanted.
  func isJSON(_ client: ClientOptions) -> Bool { client.json || form == .json || form == .jsonl }

  /// Prints a list, unless a table is wanted.
  /// - Parameter name: extracts an element's name.
  /// - Returns: whether it was printed.
  func print(
    _ list: JSON, _ client: ClientOptions, name: (JSON) -> JSON? = { $0["name"] }
  ) -> Bool {
    if isNamesOnly, !client.json {
      for element in list.elements { StandardStreams.out(name: name(element)?.cell ?? "") }
    } else if form == .jsonl {
      for element in list.elements { StandardStreams.out(element.text + "\n") }
    } else if isJSON(client) {
      StandardStreams.out(json: list)
    } else {
      return false
    }
    return true
  }
}

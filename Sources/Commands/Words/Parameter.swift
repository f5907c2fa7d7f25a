import ArgumentParser
import JSONRPC

/// An option, flag or argument, as the parser describes it.
struct Parameter {
  /// Such as `-r` and `--runner`, the shortest first; none for an argument.
  let names: [String]
  private let entry: JSON

  /// Describes a command without subcommands. This is too slow for the path of an ordinary command.
  static func all(of command: any ParsableArguments.Type) -> [Parameter] {
    let entries = (try? JSON.parse(command._dumpHelp()))?["command"]?["arguments"]?.elements ?? []
    return entries.map { entry in
      let names = (entry["names"]?.elements ?? []).map { ($0["kind"] == "long" ? "--" : "-") + $0[cell: "name"] }
      return Parameter(names: names.sorted { $0.count < $1.count }, entry: entry)
    }
  }

  var isArgument: Bool { names.isEmpty }
  var takesValue: Bool { entry["kind"] == "option" }
  /// Whether the value may begin with a dash.
  var takesAnyValue: Bool { entry["parsingStrategy"] == "unconditional" }
  var isRequired: Bool { entry["isOptional"] == .bool(false) }
  var isRepeating: Bool { entry["isRepeating"] == .bool(true) }
  var isVisible: Bool { entry["shouldDisplay"] != .bool(false) }
  var valueName: String { entry[cell: "valueName"] }

  var help: String {
    (entry["abstract"]?.stringValue ?? "") + (entry["defaultValue"]?.stringValue.map { " (default: \($0))" } ?? "")
  }

  /// Such as `-r, --runner <runner>` or `<ids>...`.
  var title: String {
    if isArgument { return "<\(valueName)>" + (isRepeating ? "..." : "") }
    return names.joined(separator: ", ") + (takesValue ? " <\(valueName)>" : "")
  }
}

extension [Parameter] {
  subscript(name name: String) -> Parameter? { first { $0.names.contains(name) } }

  /// What follows the command in a usage line. Only required options are named.
  var synopsis: String {
    let required = filter { !$0.isArgument && $0.isRequired }.map { "\($0.names.last ?? "") <\($0.valueName)>" }
    let arguments = filter(\.isArgument).map { $0.isRequired ? $0.title : "[\($0.title)]" }
    let words: [String] = ["[options]"] + required + arguments
    return words.joined(separator: " ")
  }
}

import ArgumentParser
import JSONRPC
import Terminal

/// The parser keeps only the last value of an option that takes one. Scripts may rely on that, so it is not an error.
enum RepeatedOptions {
  /// Prints a warning for each such option that the arguments repeat.
  static func warn(in arguments: [String], of command: any ParsableCommand.Type) {
    let names = arguments.prefix { $0 != "--" }.filter { $0.hasPrefix("-") }.map { $0.prefix { $0 != "=" } }
    let repeated = Dictionary(grouping: names) { $0 }.filter { $0.value.count > 1 }.keys
    guard !repeated.isEmpty, let help = try? JSON.parse(Array(command._dumpHelp().utf8)) else { return }
    let options = (help["command"]?["arguments"]?.elements ?? []).filter { $0[cell: "kind"] == "option" }
    let single = options.filter { $0["isRepeating"] != .bool(true) }.flatMap { $0["names"]?.elements ?? [] }
    for name in repeated.sorted() where single.contains(where: { $0[cell: "name"] == String(name.drop { $0 == "-" }) })
    {
      StandardStreams.error("warning: \(name) is repeated; only its last value is used\n")
    }
  }
}

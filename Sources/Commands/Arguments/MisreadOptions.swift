import ArgumentParser
import Catalog
import Terminal

/// Warns about options that parse but are probably mistakes. Scripts may rely on them, so they are not errors.
enum MisreadOptions {
  static let executorRemark = "-e selects the executor; set a variable with --env NAME=VALUE"

  static func takesExecutorForVariable(_ arguments: [String]) -> Bool {
    let words = arguments.prefix { $0 != "--" }
    return words.indices.dropLast().contains { index in
      words[index] == "-e" && words[..<index].last != "--arg" && words[index + 1].utf8.contains(UInt8(ascii: "="))
    }
  }

  static func warn(in arguments: [String], of command: any ParsableCommand.Type) {
    if takesExecutorForVariable(arguments) { StandardStreams.error("warning: \(executorRemark)\n") }
    let words = arguments.prefix { $0 != "--" }

    // The parser keeps only the last value of an option that takes one.
    let names = words.filter { $0.hasPrefix("-") }.map { String($0.prefix { $0 != "=" }) }
    let repeated = Dictionary(grouping: names) { $0 }.filter { $0.value.count > 1 }.keys
    if repeated.isEmpty { return }
    let single = Parameter.all(of: command).filter { $0.takesValue && !$0.isRepeating }
    for name in repeated.sorted() where single[name: name] != nil {
      let advice = name == "--cron" ? "; \(CronExpression.adviceForSeveral)" : ""
      StandardStreams.error("warning: \(name) is repeated; only its last value is used\(advice)\n")
    }
  }
}

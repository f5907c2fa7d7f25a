import ArgumentParser
import Catalog
import ExactText
import Terminal

/// Finds options that parse, but do not mean what was typed.
enum MisreadOptions {
  static let executorRemark = "-e selects the executor; set a variable with --env NAME=VALUE"

  static func takesExecutorForVariable(_ arguments: [String]) -> Bool {
    let words = arguments.prefix { $0 != "--" }
    return words.indices.dropLast().contains { index in
      words[index] == "-e" && words[..<index].last != "--arg" && words[index + 1].utf8.contains(UInt8(ascii: "="))
    }
  }

  /// Throws if the parser has dropped a value: it keeps only the last of an option that takes one.
  static func check(_ arguments: [String], of command: any ParsableCommand.Type) throws(CommandFailure) {
    if takesExecutorForVariable(arguments) { StandardStreams.error("warning: \(executorRemark)\n") }
    for name in repeatedOptions(in: arguments.prefix { $0 != "--" }, of: command) {
      // An upgrade restarts these with their former command lines.
      if command is NodeCommand.Type || command is WorkerCommand.Type {
        StandardStreams.error("warning: \(name) is repeated; only its last value is used\n")
        continue
      }
      // A value may be a secret, so none is quoted.
      let advice = name == "--cron" ? CronExpression.adviceForSeveral : "pass it once"
      throw .usage("\(name) is repeated with another value, but takes only one; \(advice)")
    }
  }

  private static func repeatedOptions(in words: ArraySlice<String>, of command: any ParsableCommand.Type) -> [String] {
    func name(of word: String) -> String { String(word.prefix { $0 != "=" }) }
    // Describing the command is slow, so it needs a suspicion. A short name is the first letter of the long one.
    let names = words.filter { $0.hasPrefix("-") }.map(name)
    let hasTwin = names.contains { short in short.utf8.count == 2 && names.contains { $0.hasPrefix("-\(short)") } }
    guard hasTwin || Set(names).count < names.count else { return [] }
    let parameters = Parameter.all(of: command)
    var (rest, values, repeated): (ArraySlice<String>, [String: String], [String]) = (words, [:], [])
    while let word = rest.popFirst() {
      let written = name(of: word)
      guard let option = parameters[name: written], option.takesValue, let long = option.names.last else { continue }
      let value = written == word ? rest.popFirst() ?? "" : String(word.dropFirst(written.count + 1))
      guard !option.isRepeating, let earlier = values.updateValue(value, forKey: long) else { continue }
      if !earlier.isExactly(value), !repeated.contains(long) { repeated.append(long) }
    }
    return repeated
  }
}

import ArgumentParser
import Configuration
import ExactText
import Glibc
import Terminal

/// Validates arguments and environment variables as raw bytes. Conversion to `String` would silently replace invalid
/// UTF-8, so that two different names could become equal.
package enum ProgramArguments {
  /// Checks that the arguments, and the variables that any command may read (`HERO_…`, `HOME`, `PATH`), are valid
  /// UTF-8.
  /// - Throws: a usage failure that identifies the first invalid one.
  package static func check() throws(CommandFailure) {
    for index in 1..<max(1, Int(CommandLine.argc)) {
      guard let pointer = CommandLine.unsafeArgv[index] else { continue }
      let argument = bytes(pointer)
      if String(validating: argument, as: UTF8.self) != nil { continue }
      throw .usage(
        "argument \(index) is not UTF-8: \(shellQuoted(argument))",
        hints: ["encode it, for instance by base64(1), or set a UTF-8 locale where it was typed"])
    }
    for name in unreadableVariables().sorted() where name.hasPrefix("HERO_") || name == "HOME" || name == "PATH" {
      throw .usage("the environment variable \(name) is not UTF-8")
    }
  }

  /// The names of the variables whose values are not UTF-8.
  static func unreadableVariables() -> Set<String> {
    var names: Set<String> = []
    var entry = environ
    while let pointer = entry.pointee {
      entry += 1
      let text = bytes(pointer)
      guard String(validating: text, as: UTF8.self) == nil else { continue }
      names.insert(String(decoding: text.prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self))
    }
    return names
  }

  private static func bytes(_ text: UnsafeMutablePointer<CChar>) -> [UInt8] {
    Array(UnsafeRawBufferPointer(start: text, count: strlen(text)))
  }

  /// Quotes the first 60 bytes in the shell's `$'…'` syntax.
  private static func shellQuoted(_ bytes: [UInt8]) -> String {
    let text = bytes.prefix(60).map { byte -> String in
      switch byte {
      case UInt8(ascii: "'"), UInt8(ascii: "\\"): "\\" + String(UnicodeScalar(byte))
      case 0x20..<0x7F: String(UnicodeScalar(byte))
      default: "\\x\([byte].hexadecimal)"
      }
    }
    return "$'\(text.joined())'" + (bytes.count > 60 ? "…" : "")
  }
}

/// An argument in subcommand position that names no subcommand.
struct UnknownCommand {
  private let word: String
  /// The commands before `word`, starting with the program's name.
  private let group: [String]
  private let validCommands: [String]

  /// Finds the first unknown subcommand; returns `nil` if the arguments name a valid command or omit it.
  init?(_ arguments: [String], of root: any ParsableCommand.Type) {
    var command = root
    var group: [String] = [root._commandName]
    for argument in arguments {
      let commands = command.configuration.subcommands
      // Leave options, and the arguments of a leaf command, to the parser.
      guard !commands.isEmpty, !argument.hasPrefix("-"), argument != "help" else { return nil }
      guard let next = commands.first(where: { $0._commandName == argument }) else {
        word = argument
        self.group = group
        validCommands = commands.filter { $0.configuration.shouldDisplay }.map { $0._commandName }
        return
      }
      command = next
      group.append(argument)
    }
    return nil
  }

  /// The usage error, which lists the valid commands and suggests a close match.
  var failure: CommandFailure {
    let suggestion = didYouMean(word, among: validCommands).map { "\($0) " } ?? ""
    return CommandFailure.usage(
      "\(group.joined(separator: " ")) has no command \(quoted(word))",
      hints: ["\(suggestion)there are: \(validCommands.joined(separator: ", "))"])
  }
}

import ExactText
import Glibc
import NodeSettings
import Terminal

/// Validates arguments and environment variables as raw bytes. Conversion to `String` would silently replace invalid
/// UTF-8, so that two different names could become equal.
package enum ProgramArguments {
  /// Returns the arguments that follow the program's name.
  /// - Throws: a usage failure that identifies the first one that is not UTF-8.
  package static func read() throws(CommandFailure) -> [String] {
    let arguments = try rawArguments().dropFirst()
    for (index, argument) in zip(1..., arguments) {
      if String(validating: argument, as: UTF8.self) != nil { continue }
      throw .usage(
        "argument \(index) is not UTF-8: \(shellQuoted(argument))",
        hints: ["use a UTF-8 locale, or encode it with base64"])
    }
    return arguments.map { String(decoding: $0, as: UTF8.self) }
  }

  /// The Swift runtime looks for the arguments in front of `environ`. It finds none if a preloaded library has called
  /// setenv(3), which moves `environ` to the heap.
  private static func rawArguments() throws(CommandFailure) -> [[UInt8]] {
    if CommandLine.argc > 0 { return (0..<Int(CommandLine.argc)).compactMap { CommandLine.unsafeArgv[$0].map(bytes) } }
    do throws(FileBytes.Failure) {
      let line = try FileBytes.read("/proc/self/cmdline").bytes
      return line.dropLast().split(separator: 0, omittingEmptySubsequences: false).map { Array($0) }
    } catch {
      throw .failed("cannot read the arguments from \(error.path): \(error.reason)")
    }
  }

  /// Checks that the variables that any command may read (`HERO_…`, `HOME`, `PATH`) are valid UTF-8.
  package static func checkEnvironment() throws(CommandFailure) {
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

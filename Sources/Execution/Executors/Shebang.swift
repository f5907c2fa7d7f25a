import ExactText
import JobModel

/// The `#!` line of a shell job. The interpreter gets the script's path as an argument, so the script need not be
/// executable and may lie on a `noexec` mount.
struct Shebang: Equatable {
  /// The interpreter and its arguments.
  let words: [String]
  /// The program that must exist: the interpreter, or the one that `env` would start.
  let program: String

  /// Returns `nil` if the script names no interpreter.
  init?(script: String) {
    guard script.utf8.starts(with: "#!".utf8) else { return nil }
    let line = script.utf8.dropFirst(2).prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") && $0 != 0 }
    let parts = line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
    let all = parts.map { String(decoding: $0, as: UTF8.self) }
    guard let interpreter = all.first else { return nil }
    let isEnv = all.count > 1 && interpreter.utf8.suffix(4).elementsEqual("/env".utf8)
    // Linux passes the rest of the line as one argument, which only `env -S` relies on: it has its own quoting.
    let splitsItself = isEnv && all[1].hasPrefix("-S")
    words = splitsItself ? [interpreter, String(decoding: line[parts[1].startIndex...], as: UTF8.self)] : all
    let started = isEnv ? all.dropFirst().first { !$0.isExactly("-S") && !$0.contains("=") } : nil
    // With other options or with quotes, `env` itself reports a missing program.
    program =
      started.flatMap { $0.hasPrefix("-") || $0.contains(where: { "\"'$".contains($0) }) ? nil : $0 } ?? interpreter
  }

  /// Returns the command that runs a script file. The lookup happens inside the job, with its `PATH` and sandbox.
  /// The script's arguments follow it.
  func command(file: String, _ rules: StepRules) -> [String] {
    [
      "/bin/sh", "-c", Self.lookup + (rules.errexit ? Self.failure : Self.fallback), "sh", program,
      "\(words.count + 2)",
    ] + words + [file]
  }

  private static let lookup = #"if command -v -- "$1" >/dev/null; then shift 2; exec "$@"; fi; "#
  private static let failure = """
    printf 'interpreter %s not found; install it, or correct the #! line\\n' "$1" >&2
    exit 127
    """
  private static let fallback = """
    printf 'warning: interpreter %s not found; running the script with /bin/sh\\n' "$1" >&2
    shift "$2"; exec /bin/sh "$@"
    """
}

import ExactText
import JobModel

/// Runs the script of a `strict` job. It takes bash, because the `sh` of Debian 12 has no `pipefail`.
struct StrictShell {
  private let shebang: Shebang?
  private let configuration: ExecutorConfiguration

  init(script: String, _ configuration: ExecutorConfiguration) {
    (shebang, self.configuration) = (Shebang(script: script), configuration)
  }

  private var interpreter: String { shebang?.program.fields(separatedBy: "/").last ?? "sh" }

  /// Why the script cannot be strict; it completes the sentence "strict …".
  var refusal: String? {
    guard configuration.honoursShebang else {
      return
        "cannot be used with the configured command of executor \"\(configuration.name)\"; use set -e in the script"
    }
    if ["sh", "dash", "bash"].containsExactly(interpreter) { return nil }
    return "needs a script for sh or bash, but its #! line names \(interpreter.prefix(64)); turn it off for this job"
  }

  /// Returns the command that runs a script file. As in `Shebang`, the lookup happens inside the job.
  func command(file: String) -> [String] {
    // The owner has not checked the job against a peer's or worker's executor.
    if let refusal { return ["/bin/sh", "-c", #"printf 'strict %s\n' "$1" >&2; exit 126"#, "sh", refusal] }
    var (program, words) = ("bash", ["bash"])
    if let shebang, interpreter.isExactly("bash") {
      (program, words) = (shebang.program, shebang.words)
    } else if let shebang {
      let all: [String] = shebang.words.flatMap { $0.split(separator: " ").map { String($0) } }
      words += all.drop { $0 != shebang.program }.dropFirst()
    }
    // These would end the options.
    words.removeAll { $0 == "-" || $0 == "--" }
    return ["/bin/sh", "-c", Self.dispatch, "sh", program] + words + ["-eo", "pipefail", file]
  }

  private static let dispatch = """
    if command -v -- "$1" >/dev/null; then shift; exec "$@"; fi
    printf 'strict needs %s, which was not found; install it, or check PATH\\n' "$1" >&2
    exit 127
    """
}

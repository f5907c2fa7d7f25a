import ExactText
import Glibc
import JobModel
import Shell

// Runs the scripts that have `StepRules.errexit` and no `#!` line.

/// A job's payload, prepared for its executor.
package struct JobScript: Sendable {
  let payload: String
  /// `nil` if the payload runs as it is.
  let strict: StrictScript?

  /// What the payload's file contains.
  var text: String { strict?.text ?? payload }
}

extension LaunchOrder {
  /// Adds what a strict script needs besides its text.
  mutating func provide(for script: StrictScript) {
    environment += script.variables(program: RunningProgram.path)
    if script.loadsCode { sandbox?.mounts += RunningProgram.filesToMount.map { "r\($0)" } }
  }
}

extension Executors {
  /// Whether an executor applies `StepRules.errexit`, which a configured command does not.
  package func hasDefaultShell(_ name: ExecutorName) -> Bool {
    if case .process(let process)? = self[name] { process.configuration.honoursShebang } else { false }
  }
}

extension ProcessExecutor {
  private static let bash = "/bin/bash"
  private static let dispatch = """
    if command -v bash >/dev/null; then exec bash "$@"; fi
    echo 'bash was not found; install it, or begin the script with #!/bin/sh' >&2
    exit 127
    """

  /// - Parameter earlier: returned if it is for the same payload, which saves parsing that again.
  func script(of job: Job, reusing earlier: JobScript? = nil) -> JobScript {
    let isStrict = configuration.honoursShebang && job.rules.errexit && !job.payload.utf8.starts(with: "#!".utf8)
    if let earlier, isStrict == (earlier.strict != nil), earlier.payload.isExactly(job.payload) { return earlier }
    return JobScript(payload: job.payload, strict: isStrict ? StrictScript(job.payload) : nil)
  }

  /// Returns the command up to the script. Its `echo` replaces escapes as that of /bin/sh does, unless `strict` is stated,
  /// which has always meant the `echo` of bash.
  func bash(for script: StrictScript, _ rules: StepRules) -> [String] {
    let start = sees(Self.bash) ? [Self.bash] : ["/bin/sh", "-c", Self.dispatch, "sh"]
    return start + script.options + (rules.isStrict ? [] : ["-O", "xpg_echo"])
  }

  /// Makes an order run a command that has no file, such as a check.
  /// - Parameter lenient: the options of /bin/sh, for a command without the strict shell.
  func run(
    _ command: String, by rules: StepRules, lenient: String, after prefix: String = "", in order: inout LaunchOrder
  ) {
    guard rules.errexit, !command.utf8.starts(with: "#!".utf8) else {
      order.command = ["/bin/sh", lenient, prefix + command]
      return
    }
    let script = StrictScript(prefix + command)
    // With -c and a socket as its input, bash would read ~/.bashrc.
    var words = bash(for: script, rules)
    words.insert("--norc", at: words.firstIndex(of: script.options[0]) ?? 1)
    order.command = words + ["-c", script.text]
    order.environment.removeAll(where: StrictScript.isVariable)
    order.provide(for: script)
  }

  /// Whether a job is certain to find this program, which saves it a shell that looks for it. Only the system's own
  /// directories are tried, since another file system could block the loop.
  func sees(_ program: String) -> Bool {
    let isInstalled = program.utf8.starts(with: "/bin/".utf8) || program.utf8.starts(with: "/usr/bin/".utf8)
    return isInstalled && configuration.wrapper.isEmpty && !isSandboxed && access(program, X_OK) == 0
  }
}

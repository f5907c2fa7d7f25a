/// The program's exit codes. Scripts rely on them; `job run --help` lists them.
package enum ExitStatus: Int32, Sendable {
  case success = 0
  /// The job failed, or another command failed at least in part.
  case failed = 1
  /// The command line or the configuration is wrong.
  case usage = 2
  /// No node could be reached.
  case unreachable = 3
  /// The node refused: a JSON-RPC error.
  case refused = 4
  /// The job ran into its timeout, as with timeout(1).
  case timeout = 124
  /// Interrupted by Ctrl-C: 128 + SIGINT, as in shells.
  case interrupted = 130
}

/// A failed command: what failed and where, what to do about it, and how the program ends.
package struct CommandFailure: Error, Equatable {
  /// Completes "hero-supervisor: …".
  package var message: String
  /// Sentences without a full stop, each on a line of its own below.
  package var hints: [String]
  /// The status with which the program exits.
  package var status: ExitStatus
  /// The code of the JSON-RPC error, when a node refused.
  package var code: Int?
  /// The job that the error names, which may be another than the call's.
  package var job: String?
  /// Describes the deployment after whose end the call may succeed.
  package var runningDeployment: String?
  /// Whether no node accepted a connection, so that the call was never sent.
  package var isUnsent = false

  /// Creates a failure; pass `code` if a JSON-RPC error caused it.
  package init(message: String, hints: [String] = [], status: ExitStatus, code: Int? = nil) {
    self.message = message
    self.hints = hints
    self.status = status
    self.code = code
  }

  /// A mistake in the command line or the configuration.
  package static func usage(_ message: String, hints: [String] = []) -> CommandFailure {
    CommandFailure(message: message, hints: hints, status: .usage)
  }

  /// A valid command that could not be carried out.
  package static func failed(_ message: String, hints: [String] = []) -> CommandFailure {
    CommandFailure(message: message, hints: hints, status: .failed)
  }

  /// The text for standard error, escaped and indented so that a node or job cannot forge one of the program's lines.
  package var rendered: String {
    var text = "hero-supervisor: \(message.printableBelow)\n"
    for hint in hints { text += "  \(hint.printableBelow)\n" }
    return text
  }
}

import Glibc

/// An interactive confirmation prompt for irreversible actions.
package enum Question {
  /// Whether both standard input and standard error are terminals.
  package static var canBeAsked: Bool { isatty(STDIN_FILENO) == 1 && StandardStreams.errorIsTerminal }

  /// Throws unless the user confirms a change that has not begun.
  package static func requireConsent(_ text: String) throws(CommandFailure) {
    guard canBeAsked else { throw .usage("nothing was changed; pass --yes to confirm without a terminal") }
    guard isConfirmed(text) else { throw .failed("cancelled; nothing was changed") }
  }

  /// Prompts and waits for a line; returns `true` only for "y" or "yes", ignoring case.
  /// - Parameter text: ends with a question mark.
  package static func isConfirmed(_ text: String) -> Bool {
    StandardStreams.error("\(text) [y/N] ")
    return ["y", "yes"].contains(readLine()?.lowercased() ?? "")
  }
}

import Glibc
import Terminal

/// How a command that waits for jobs prints their output and treats signals.
struct ForegroundOptions: Sendable {
  let printsJSON: Bool
  let allowsPartial: Bool
  /// The value of `--stop-on-interrupt`. By default, Ctrl-C stops only the jobs that this command has created.
  var stopsOnInterrupt: Bool? = false

  /// A closed terminal (SIGHUP) or a machine that shuts down (SIGTERM) is no decision to give up the work.
  var signals: [Int32] { stopsOnInterrupt == true ? [SIGINT, SIGTERM, SIGHUP] : [SIGINT] }

  func stopsJob(isNew: Bool) -> Bool { stopsOnInterrupt ?? isNew }

  /// Whether truncated or masked output is only a warning. On a terminal a person reads it, and the warning too.
  var acceptsPartial: Bool { allowsPartial || Screen.isTerminal }
}
